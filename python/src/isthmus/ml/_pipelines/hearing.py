"""Waits for busy workers, until one is known to have all files of a step or all have answered."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from isthmus_bridge.runtime.files.names import shown

from ..._services.places.finding import HERE, Search, Source
from ..._services.places.workers import Workers
from .limits import SENT_BYTES_MAX


class Need(NamedTuple):
    """One file or folder of a step."""

    #: Any of these spellings will do.
    names: tuple[str, ...]
    #: Whether the step does as well if only the client has it.
    may_be_here: bool = False


class Heard(NamedTuple):
    """Each name has a source or an error."""

    sources: dict[str, Source]
    errors: dict[str, OSError]
    #: The workers whose answers were not needed.
    silent: list[str]


def having_all(sessions: Sequence[str], needs: Sequence[Need], sources: Mapping[str, Source]) -> list[str]:
    """Those of the workers on which a step is known to get all that it needs."""
    able, room = list(sessions), SENT_BYTES_MAX
    for need in needs:
        found = [sources[name] for name in need.names if name in sources]
        if need.may_be_here and found and not any(one.holders or one.differing for one in found):
            room -= sum(file.size for file in found[0].files)
            if room >= 0:
                continue
        able = [who for who in able if any(who in one.holders for one in found)]
    return able


def heard(
    search: Search, workers: Workers, able: Sequence[str], step: str, needs: Sequence[Need], judge: str = HERE
) -> Heard:
    """`able` could run the step. Raises `OSError` if one whose answer is needed cannot give it."""
    what = ", ".join(dict.fromkeys(shown(need.names[-1]) for need in needs))
    while True:
        sources, errors = {}, {}
        for name in dict.fromkeys(name for need in needs for name in need.names):
            try:
                sources[name] = search.source(name, judge)
            except OSError as error:
                errors[name] = error
        unknown = search.unanswered().union(*(one.silent for one in sources.values()))
        silent = [who for who in able if who in unknown]
        if having_all(able, needs, sources):
            return Heard(sources, errors, silent)
        if not silent:
            break
        search.hear_one(
            silent,
            f"the step {step!r} waits for a free slot on {workers.named(silent)}, to look for {what}. Its "
            "option affinity or anti_affinity can leave workers out; pass a place for output as a string",
        )
    failed = [who for who in able if who in search.failures]
    # If no worker can run a task, the step itself gets that error.
    if 0 < len(failed) < len(able):
        cause, host = search.failures[failed[0]], workers.named(failed[:1])
        raise OSError(f"the step {step!r} needs {what}, and {host} could not be asked: {cause}") from cause
    return Heard(sources, errors, [])
