"""Drives the logic of a pool's queue with seeded events, without a cluster."""

from __future__ import annotations

import random
from collections import Counter
from dataclasses import dataclass, field

import pytest

from isthmus._actors import limits
from isthmus._actors.queueing.core import ENDED, READY, UNKNOWN, CallQueue, Kind, Member


@dataclass(eq=False)
class Call:
    kind: Kind
    arrived: float = 0
    rows: int = 1
    is_bulk: bool = False
    group: object = field(default=None)
    flight: object = None

    def __post_init__(self):
        self.group = self.kind


def pool(*places, **settings):
    queue = CallQueue(**settings)
    queue.members = [Member(one) for one in places]
    for member in queue.members:
        member.state = READY
    return queue


def add(queue, kind, count=1, **traits):
    calls = [Call(kind, **traits) for _ in range(count)]
    queue.waiting.update(dict.fromkeys(calls))
    return calls


def short():
    kind = Kind()
    kind.seconds = 1e-4
    return kind


def check(queue, flight, before):
    member, first = flight.member, flight.calls[0]
    assert member.state == READY
    assert {call.group for call in flight.calls} == {first.group}
    assert len(flight.calls) == 1 or sum(call.rows for call in flight.calls) <= first.kind.batch_size
    place = list(member.flights).index(flight)
    if place >= member.places:
        assert first.kind.seconds < limits.POOL_SHORT_SECONDS + 20 * queue.round_trip
        assert not list(member.flights)[place - 1].calls[0].kind.is_stream
    if not queue.batch_wait:
        assert first is before[0]
    before[:] = [call for call in before if call not in flight.calls]


@pytest.mark.parametrize("seed", range(20))
def test_each_call_is_in_one_place_and_ends_once(seed):
    chance = random.Random(seed)
    queue = pool(*chance.choices([1, 1, 3], k=chance.randint(1, 4)), batch_wait=chance.choice([0, 0, 0.01]))
    queue.is_direct = chance.random() < 0.7
    kinds = [short(), Kind(), Kind(4), Kind(8), Kind(is_stream=True)]
    made, ended, now = [], Counter(), 0.0
    for step in range(2_000):
        now += chance.choice([0, 1e-4, 0.005])
        flights = [flight for member in queue.members for flight in member.flights]
        event = chance.random() if step < 300 else 0.5
        if event < 0.3:
            traits = {"arrived": now, "rows": chance.choice([1, 1, 3, 9]), "is_bulk": event < 0.1}
            made += add(queue, chance.choice(kinds), chance.randint(1, 6), **traits)
        elif event < 0.8 and flights:
            flight = chance.choice(flights)
            if len(flight.calls) > 1 and chance.random() < 0.3:
                queue.split(flight.calls)
            else:
                ended.update(flight.calls)
            queue.ended(flight, now, chance.choice([1e-4, 1e-4, 0.05]))
        elif event < 0.85 and queue.waiting:
            ended[left := chance.choice(list(queue.waiting))] += 1
            del queue.waiting[left]
        elif event > 0.85:
            queue.look(queue.members, now, lambda _: chance.random() < 0.5)
            for flight in queue.recall(now) if queue.overdue else ():
                queue.put_back(flight.calls)
                queue.drop(flight, is_suspect=True)
            queue.doubt()
        for member in queue.members:
            if member.state == UNKNOWN and chance.random() < 0.3:
                queue.answered(member, now - chance.choice([0, 1]), now)
        before = list(queue.waiting)
        for flight in queue.dispatch(now):
            check(queue, flight, before)
        sent = [call for member in queue.members for flight in member.flights for call in flight.calls]
        assert len(made) == len(sent) + len(queue.waiting) + len(ended)
        assert not queue.waiting or queue.due > now
        assert not queue.waiting or queue.batch_wait or not queue.free_beside(None)
        if step > 300 and len(ended) == len(made):
            break
    assert ended == Counter(made)


def test_calls_go_ahead_only_in_a_backlog_or_to_a_distant_cluster():
    queue, kind = pool(1, 1), short()
    add(queue, kind, 32)
    assert len(queue.dispatch(0)) == 2
    add(queue, kind, 200)
    assert len(queue.dispatch(0)) == 100
    distant, kind = pool(1), Kind()
    distant.is_direct = False
    add(distant, kind, 40)
    distant.ended(distant.dispatch(0)[0], 0.045, 0.01)
    assert len(distant.dispatch(0.045)) == 1 + 4


def test_a_batch_waits_only_if_asked_and_lets_other_methods_pass():
    queue, batched = pool(1, 1, batch_wait=1), Kind(3)
    first, other = add(queue, batched, 2), add(queue, Kind())
    assert [list(flight.calls) for flight in queue.dispatch(0.5)] == [other]
    assert queue.due == 1
    assert [flight.calls for flight in queue.dispatch(1)] == [first]
    full = pool(1, batch_wait=1, max_waiting=2)
    add(full, batched, 2)
    assert len(full.dispatch(0)) == 1


def test_a_late_call_moves_only_to_a_member_that_has_just_been_prompt():
    queue = pool(1, 1)
    add(queue, Kind())
    (flight,) = queue.dispatch(0)
    (other,) = queue.free_beside(flight.member)
    queue.look(queue.members, 1, lambda _: True)
    assert queue.recall(1) == []
    queue.doubt()
    assert other.state == UNKNOWN
    queue.answered(other, 1, 2)
    assert queue.recall(2) == []
    queue.answered(other, 2, 2.001)
    assert queue.recall(2.001) == [flight]


def test_calls_reach_an_ended_member_only_if_all_have_ended():
    queue = pool(1, 1)
    queue.members[0].state, queue.members[1].state = ENDED, UNKNOWN
    add(queue, Kind(), 3)
    assert queue.dispatch(0) == []
    queue.members[1].state = ENDED
    assert len(queue.dispatch(0)) == 3


def share_alone(queue, kind, seconds_of):
    """Serves two callers in a loop. Returns the share of the last batches that had one call."""
    sizes = []
    for _ in range(600):
        add(queue, kind, 2 - len(queue.waiting))
        (flight,) = queue.dispatch(0)
        sizes.append(len(flight.calls))
        queue.ended(flight, 0, seconds_of[sizes[-1]])
    return sizes[-200:].count(1) / 200


def test_calls_go_alone_for_as_long_as_a_small_batch_is_slower():
    queue, kind = pool(1), Kind(2)
    assert share_alone(queue, kind, {1: 1, 2: 1.9}) < 0.03
    assert share_alone(queue, kind, {1: 1, 2: 2.5}) > 0.97
    assert share_alone(queue, kind, {1: 1, 2: 1}) < 0.03


def test_calls_of_a_pool_that_waits_for_batches_never_go_alone():
    assert share_alone(pool(1, batch_wait=1), Kind(2), {1: 1, 2: 9}) == 0
