"""A worker follows the orders that arrive before their group."""

import pickle

from isthmus_bridge.backends import remote


def test_a_group_that_may_be_killed_starts_no_other_call() -> None:
    work = [remote.Work(None, (1, b"", ()), (), 1)] * 2
    remote.order("stopped", [], [0])
    reply = remote.run("stopped", (pickle.dumps((remote.Head(1, None, 1.0, (), {}), (), work)), []))
    assert remote.unpack(reply) == [None, None]
