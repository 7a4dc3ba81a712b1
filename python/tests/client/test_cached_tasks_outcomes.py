"""The outcome of a small hit is read like that of an ordinary task, although it has a detail."""

from __future__ import annotations

import os
from typing import Any

import pytest

import isthmus
from isthmus import Client
from isthmus._protocol import wire
from isthmus._values import outcomes
from isthmus_bridge.tasks.results import Detailed


def stamp(_: Any) -> str:
    return os.urandom(8).hex()


def with_detail(detail: str, words: str) -> Detailed:
    print(words, end="")
    return Detailed(detail, len(detail))


@pytest.mark.parametrize("is_watched", [False, True])
def test_first_hits_are_not_decoded_in_the_general_form(
    cluster: Client, monkeypatch: pytest.MonkeyPatch, is_watched: bool
) -> None:
    arguments = [stamp(number) for number in range(200)]
    computed = list(cluster.options(cache=True).map(stamp, arguments))
    with Client(cluster.address) as new:
        view, decoded = new.options(cache=True), []
        decode = outcomes.decode
        monkeypatch.setattr(outcomes, "decode", lambda raw: decoded.append(raw) or decode(raw))
        futures = [view.submit(stamp, argument) for argument in arguments]
        if is_watched:
            isthmus.wait(futures)
        assert [future.result() for future in futures] == computed
        assert decoded == []
        for future in futures:
            assert future.outcome is not None
            assert (future.outcome.detail, future.outcome.attempt) == ("cached", 1)
            assert future.outcome.cpu is not None


@pytest.mark.parametrize("words", ["", "printed"])
def test_other_details_and_output_arrive_among_hits(
    cluster: Client, caplog: pytest.LogCaptureFixture, words: str
) -> None:
    warning = stamp(words)
    details = ["cached", "", "cachet", "cached twice", "c", f"warning: {warning}", "x" * 500, "cached"] * 5
    futures = [cluster.submit(with_detail, detail, words) for detail in details]
    assert [future.result() for future in futures] == list(map(len, details))
    assert [future.outcome and future.outcome.detail for future in futures] == details
    assert {future.output.stdout for future in futures} == {words}
    assert caplog.messages == [warning]


def test_a_computed_result_is_not_answered_in_the_client(cluster: Client) -> None:
    view, own = cluster.options(cache=True), stamp(0)
    for _ in range(3):
        view.submit(stamp, 0).result()
    first = view.submit(stamp, own).result()
    # It may not have been stored, so only an executor can tell.
    second = view.submit(stamp, own)
    assert second.sequence
    assert second.result() == first


def test_a_hit_that_is_cut_off_is_refused(cluster: Client) -> None:
    head = bytes(23) + b"\1" + bytes(16) + b"\6" + bytes(7)
    whole = wire.record(wire.OUTCOME, head + b"cached" + bytes(8) + wire.payload(wire.PICKLE, b"N.")[0])
    take = cluster._engine.ledger.take_values
    assert take(whole, 0, 1, []) == (len(whole), 0)
    for length in range(len(whole) - 2):
        assert take(whole[:length], 0, 1, []) == (0, 1)
    with pytest.raises(wire.WireError):
        take(whole[:-1], 0, 1, [])
