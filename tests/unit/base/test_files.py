"""A file is replaced whole or not at all."""

import errno
import os

import pytest

from plasmatui.base.files import link_atomic, temporary_file_beside, write_atomic


def test_full_disk_keeps_the_old_content_and_names_the_file(tmp_path):
    path = tmp_path / "file"
    write_atomic(path, b"old")

    def pieces():
        yield b"new"
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    with pytest.raises(OSError, match=f"No space left on device: '{path}'"):
        write_atomic(path, pieces())
    assert [(each.name, each.read_bytes()) for each in tmp_path.iterdir()] == [("file", b"old")]


def test_others_cannot_read_the_file_before_it_has_its_owner(tmp_path):
    modes = []
    with temporary_file_beside(
        tmp_path / "file", b"key", 0o640, prepare=lambda fd: modes.append(os.fstat(fd).st_mode)
    ) as new:
        modes.append(new.stat().st_mode)
    assert [mode & 0o777 for mode in modes] == [0o600, 0o640]
    assert not list(tmp_path.iterdir())


def test_longest_file_name_can_be_written(tmp_path):
    write_atomic(tmp_path / ("n" * 255), b"data")
    assert (tmp_path / ("n" * 255)).read_bytes() == b"data"


def test_link_that_cannot_be_made_leaves_nothing_behind(tmp_path):
    (tmp_path / "taken").mkdir()
    with pytest.raises(IsADirectoryError):
        link_atomic(tmp_path / "taken", "elsewhere")
    assert os.listdir(tmp_path) == ["taken"]


def test_the_longest_name_is_written_in_any_alphabet(tmp_path):
    write_atomic(tmp_path / ("x" + "\u3042" * 83), b"data")
    assert [path.read_bytes() for path in tmp_path.iterdir()] == [b"data"]
