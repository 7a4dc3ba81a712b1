"""What a restart of all executors reports."""

from __future__ import annotations

from typing import NamedTuple


class RestartReport(NamedTuple):
    """What `Client.restart_all_executors` has brought about."""

    #: The number of workers that have confirmed it.
    workers: int
    #: The number of processes that these replace.
    executors: int
    #: The number of their actors, which keep their processes and their code.
    actors: int
    #: The workers that have not answered in time. They replace their executors when they are back.
    silent: list[str]
    #: The workers that cannot do it: those of other engines, and of older releases.
    skipped: list[str]
