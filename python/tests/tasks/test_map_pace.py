"""How `map` sizes its chunks and refills them, with made-up measurements."""

from types import SimpleNamespace

import pytest

from isthmus._tasks.maps import pace


@pytest.fixture
def ended(monkeypatch):
    """Makes a chunk of one element that ran for 10 ms, after it had waited so long."""
    monkeypatch.setattr(pace, "size_of", lambda _: 100)
    monkeypatch.setattr(pace, "is_unfetched", lambda _: False)
    return lambda waited: pace.Chunk(SimpleNamespace(outcome=SimpleNamespace(ran=0.01, waited=waited)), [], 1)


def test_chunks_grow_with_the_work_that_is_ahead_of_them(ended):
    sizing, lengths = pace.Pace(None, None, slots=2), []
    sizing.finished(ended(0))
    for _ in range(40):
        lengths.append(sizing.next_length())
        sizing.submitted(SimpleNamespace(length=lengths[-1]))
    assert lengths == sorted(lengths)
    assert (lengths[10], lengths[-1]) == (1, 4)


@pytest.mark.parametrize(("waited", "refilled_at"), [(0.015, 63), (1.0, 47)])
def test_only_a_backlog_is_refilled_in_larger_steps(ended, waited, refilled_at):
    sizing = pace.Pace(None, None, slots=2)
    sizing.finished(ended(waited))

    def has_room(running):
        return sizing.has_room(running, running, running, None)

    assert next(running for running in range(100) if not has_room(running)) == 64
    assert next(running for running in range(64, 0, -1) if has_room(running)) == refilled_at
    assert has_room(63)
