"""Compares the versions, clocks and packages of this machine, the scheduler and the workers."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Final

from .asking import Peer
from .findings import Finding, grouped

#: NTP does far better, and schedules count in seconds.
_CLOCK_SECONDS_MAX: Final = 1.0
#: Tasks do not use installers, and `versions` has its own rule for cloudpickle.
_IGNORED: Final = frozenset({"pip", "setuptools", "wheel", "uv", "cloudpickle"})
#: How many packages a cure spells out.
_PINS_MAX: Final = 5


def presence(workers: list[Peer]) -> Iterator[Finding]:
    """Which workers could not be examined."""
    if not workers:
        cure = "unless an autoscaler starts them, run `isthmus worker --connect ADDRESS`, and read its log."
        yield Finding("note", "workers", "no worker is connected, so tasks wait", cure)
    if troubles := [f"{one.label}: {one.trouble}" for one in workers if one.trouble]:
        cure = "look at their logs and their load, or give more --timeout."
        yield Finding("problem", "workers", "some could not be examined", cure, troubles)
    elif workers:
        yield Finding("ok", "workers", f"{len(workers)} connected")
    if engines := [f"{one.label}: {one.backend}" for one in workers if one.backend]:
        yield Finding("note", "workers", "the machines of other engines are not examined", details=engines)


def versions(here: Peer, scheduler: Peer, workers: list[Peer]) -> Iterator[Finding]:
    """Isthmus, and what decides whether pickles can be read."""
    own = [one for one in [here, scheduler, *workers] if not one.backend and one.version]
    pythons = [one for one in [here, *workers] if one.python]
    subjects = {
        "Isthmus": (
            grouped((one.version, one.label) for one in own),
            "install one release everywhere, and restart the scheduler and the workers.",
        ),
        "Python": (
            grouped((one.python, one.label) for one in pythons),
            f"only workers with Python {here.python} run your functions: start them with such a --python, "
            "or run your program with theirs.",
        ),
        "cloudpickle": (
            grouped((one.cloudpickle.partition(".")[0], one.label) for one in pythons if one.cloudpickle),
            f"pip install cloudpickle=={here.cloudpickle} on the workers, and restart them.",
        ),
    }
    for name, (found, cure) in subjects.items():
        if len(found) > 1:
            yield Finding("problem", "versions", f"{name} differs", cure, _places(found))
    if same := [f"{name} {next(iter(found))}" for name, (found, _) in subjects.items() if len(found) == 1]:
        yield Finding("ok", "versions", ", ".join(same))


def clocks(here: Peer, scheduler: Peer, workers: list[Peer]) -> Iterator[Finding]:
    """Only differences that the time of the messages cannot explain."""
    assert scheduler.ahead is not None
    wrong, bound = [], 0.0
    for peer in [here, *workers]:
        if peer.ahead is None:
            continue
        least, most = peer.ahead[0] - scheduler.ahead[1], peer.ahead[1] - scheduler.ahead[0]
        bound = max(bound, most, -least)
        if max(least, -most) > _CLOCK_SECONDS_MAX:
            wrong.append(
                f"{peer.label} is {abs(least + most) / 2:.1f} s {'ahead' if least > 0 else 'behind'}"
            )
    if wrong:
        text = (
            "some differ from the scheduler's, which shifts schedules, expiry and the order of cache writes"
        )
        yield Finding("problem", "clocks", text, "turn on NTP: `timedatectl set-ntp true`.", wrong)
    else:
        yield Finding("ok", "clocks", f"within {bound + 0.005:.2f} s of the scheduler's")


def packages(here: Peer, workers: list[Peer]) -> Iterator[Finding]:
    """A laptop has many packages that tasks do not need, so those that no worker has are only a note."""
    own = here.packages or {}
    theirs = {one.label: one.packages for one in workers if one.packages is not None}
    if not theirs:
        return
    differing, only_here = {}, []
    for name in sorted(set(own).union(*theirs.values()) - _IGNORED):
        found = [(has.get(name, "missing"), label) for label, has in theirs.items()]
        if not any(name in has for has in theirs.values()):
            only_here.append(name)
        elif len(places := grouped([(own[name], here.label), *found] if name in own else found)) > 1:
            differing[name] = f"{name}: {'; '.join(_places(places))}"
    if differing:
        pins = [f"{name}=={own[name]}" for name in differing if name in own]
        listed = json.dumps(pins) if 0 < len(pins) <= _PINS_MAX else "[...]"
        cure = f"install the same everywhere, or name what your tasks use: Client(packages={listed})."
        yield Finding("problem", "packages", "some differ", cure, list(differing.values()))
    else:
        yield Finding("ok", "packages", "no versions differ")
    if only_here:
        cure = "if tasks use one, install it there, or name it in Client(packages=[...])."
        pins = [f"{name}=={own[name]}" for name in only_here]
        yield Finding("note", "packages", "this machine has some that no worker has", cure, pins)


def _places(found: dict[str, str]) -> list[str]:
    return [f"{version} on {labels}" for version, labels in found.items()]
