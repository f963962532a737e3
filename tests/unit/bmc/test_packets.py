"""Only the BMC's own answer to this very request counts as its answer."""

import pytest

from plasmatui.bmc.ipmi.packets import MESSAGE, SUITES, Answer, Seal, read_answer

KEY, CLIENT, BMC = b"k" * 20, 7, 9


@pytest.mark.parametrize("suite", SUITES.values(), ids=SUITES.keys())
def test_damaged_packet_or_one_of_another_session_is_dropped(suite):
    client = Seal(suite, KEY, CLIENT, BMC)

    def sent(key=KEY, to=CLIENT):
        return Seal(suite, key, BMC, to).pack(MESSAGE, 1, b"power is on")

    packet = sent()
    flipped = [packet[:at] + bytes([packet[at] ^ 1]) + packet[at + 1 :] for at in range(4, len(packet))]
    cut = [packet[:at] for at in range(len(packet))]
    assert {client.unpack(each) for each in (*flipped, *cut, sent(key=b"x" * 20), sent(to=CLIENT + 1))} == {None}
    assert client.unpack(packet) == (MESSAGE, 1, b"power is on")


def test_late_answer_to_another_command_with_the_same_number_does_not_fit():
    answer = Answer(netfn=1, number=5, command=2, code=0, data=b"")
    assert answer.fits(0, 2, 5)
    assert not any(answer.fits(*other) for other in ((6, 2, 5), (0, 1, 5), (0, 2, 6)))


def test_cut_message_is_no_answer():
    assert {read_answer(bytes(length)) for length in range(8)} == {None}
