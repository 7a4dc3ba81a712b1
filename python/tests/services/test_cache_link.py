"""What a request to a cache reports when its time is up."""

from __future__ import annotations

from collections.abc import Iterator
from types import SimpleNamespace
from typing import Any

import pytest

from isthmus import CacheUnavailable
from isthmus._services.cache import link, units
from isthmus._services.cache.waiting import run


@pytest.mark.parametrize(
    ("tries", "cause"),
    [
        ([(9.9, "there is no worker"), (10.0, "nobody answers")], "there is no worker"),
        ([(1.0, "there is no worker"), (10.0, "nobody answers")], "nobody answers"),
    ],
    ids=["the last try is cut short", "the last try had time"],
)
def test_a_timeout_names_the_cause_of_the_last_try_that_had_time(
    monkeypatch: pytest.MonkeyPatch, tries: list[tuple[float, str]], cause: str
) -> None:
    clock, remaining = SimpleNamespace(monotonic=lambda: 0.0), iter(tries)

    def fail(*_: Any, **__: Any) -> Iterator[Any]:
        end, why = next(remaining)
        clock.monotonic = lambda: end
        raise link._NoAnswer(why, was_sent=False)

    monkeypatch.setattr(link, "time", clock)
    monkeypatch.setattr(link.Link, "_open", fail)
    with pytest.raises(CacheUnavailable, match=f"within 10 seconds, because {cause}"):
        run(link.Link(None, "early", {}, 10.0).request(units.SWAP, []))
