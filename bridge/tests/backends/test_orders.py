"""A worker tells whether a group that should stop has started. If not, its calls may run elsewhere."""

import pickle

from isthmus_bridge.backends import remote


def test_a_group_that_has_ended_has_started() -> None:
    remote.run("ended", (pickle.dumps((remote.Head(1, None, 1.0, ()), (), [])), []))
    assert remote.order("ended", [0], [])
    assert not remote.order("unknown", [0], [])


def test_a_group_that_may_be_killed_starts_no_other_call() -> None:
    work = [remote.Work(None, (1, b"", ()), (), 1)] * 2
    remote.order("stopped", [], [0])
    reply = remote.run("stopped", (pickle.dumps((remote.Head(1, None, 1.0, ()), (), work)), []))
    assert remote.unpack(reply) == [None, None]
