"""The input of `ssh SET` is copied, and stays for the next reader."""

import os
import socket
import subprocess

import pytest

from plasmatui.cli.console.piped_input import PipedInput
from plasmatui.cli.failure import Failure
from plasmatui.model.protocol import MAX_COMMAND_INPUT
from tests.support.processes import Program


def socket_pair():
    return [each.detach() for each in socket.socketpair()]


def whole(piped):
    data = None
    while data is None:
        data = piped.whole()
    return data


@pytest.mark.parametrize("connect", [os.pipe, socket_pair])
def test_input_is_given_when_it_has_ended_and_stays_for_a_loop(connect):
    reader, writer = connect()
    piped = PipedInput(reader)
    assert (piped.whole(), piped.has_begun()) == (None, False)
    os.write(writer, b"node02\nnode03\n")
    assert (piped.whole(), piped.has_begun()) == (None, True)
    os.close(writer)
    assert piped.whole() == os.read(reader, 99) == b"node02\nnode03\n"
    os.close(reader)


def test_file_is_read_from_its_position_which_stays(tmp_path):
    (tmp_path / "list").write_bytes(b"a\nb\n")
    with open(tmp_path / "list", "rb", buffering=0) as file:
        file.read(2)
        assert PipedInput(file.fileno()).whole() == file.read() == b"b\n"


@pytest.mark.parametrize("size", [65536, 65537, MAX_COMMAND_INPUT])
def test_input_that_fills_the_pipe_arrives_whole(size):
    with Program(["head", "-c", str(size), "/dev/zero"], stdout=subprocess.PIPE) as writer:
        piped = PipedInput(writer.stdout.fileno())
        assert whole(piped) == bytes(size)
        assert bool(piped.taken) == (size > 65536)


def test_endless_input_is_refused():
    with Program(["yes"], stdout=subprocess.PIPE) as writer, pytest.raises(Failure, match="more than 8 MB"):
        whole(PipedInput(writer.stdout.fileno()))


@pytest.mark.parametrize("mode", ["rb", "wb"], ids=["redirected", "nohup"])
def test_null_device_is_no_input(mode):
    with open(os.devnull, mode) as file:
        assert PipedInput(file.fileno()).whole() == b""
