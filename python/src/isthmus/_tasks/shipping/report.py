"""What a restart of all executors reports."""

from __future__ import annotations

from typing import NamedTuple


class RestartReport(NamedTuple):
    """The result of `Client.restart_all_executors`."""

    #: The number of workers that confirmed the restart.
    workers: int
    #: The number of executor processes that those workers replace.
    executors: int
    #: The number of actors on those workers. Actors keep their processes and their code.
    actors: int
    #: The workers that have not answered in time. They replace their executors when they are back.
    silent: list[str]
    #: The workers that cannot restart executors, because they stand for an engine.
    skipped: list[str]
