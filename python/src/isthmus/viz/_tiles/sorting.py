"""Sorts a layer in space, as a merge sort of tasks.

Each partition is sorted by itself, and is then a *run*: a list of chunks whose keys ascend. Rounds of tasks
merge several runs into one, until one is left. No task reads more than a few chunks, so a layer may be
larger than the stores, and each chunk can be computed again from its lineage.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import NamedTuple

import numpy as np

from ...future import Future
from .._layers import Layer
from . import chunks, limits
from .chunks import Chunk, Summary
from .tasks import Job
from .world import World


class Stored(NamedTuple):
    """A chunk where it was made, and what is known of it here."""

    chunk: Future[Chunk] | Chunk
    summary: Summary


Run = list[Stored]
_Started = tuple["Future[Chunk] | Chunk", "Future[Summary] | Summary"]


def sort_layer(job: Job, layer: Layer, world: World, rows: bool) -> Run:
    """The chunks of a layer in the order of the curve. None is empty."""
    is_last = len(layer.parts) == 1
    sorts = (job.submit("sort", chunks.sort, part, world, rows, is_last) for part in layer.parts)
    runs = _finished(job, [[_started(job, chunk)] for chunk in sorts])
    while len(runs) > 1:
        groups = _groups(runs)
        is_last = len(groups) == 1
        # From here on only the tasks need the chunks, so each is freed when it has been read.
        del runs
        runs = _finished(job, [list(_merged(job, groups.pop(0), is_last)) for _ in range(len(groups))])
    return runs[0] if runs else []


def _started(job: Job, chunk: Future[Chunk] | Chunk) -> _Started:
    return chunk, job.submit("index", chunks.summarize, chunk)


def _finished(job: Job, started: list[list[_Started]]) -> list[Run]:
    runs = [[Stored(chunk, job.result(summary)) for chunk, summary in run] for run in started]
    job.release()
    return [filled for run in runs if (filled := [one for one in run if one.summary.size])]


def _groups(runs: list[Run]) -> list[list[Run]]:
    """As few rounds as the memory of a task allows, with groups of about the same size."""
    largest = max(one.summary.stored_bytes for run in runs for one in run)
    most = min(max(limits.TASK_BYTES // largest, 2), limits.MERGED_MAX)
    count = math.ceil(len(runs) / most)
    return [runs[len(runs) * place // count : len(runs) * (place + 1) // count] for place in range(count)]


def _merged(job: Job, runs: list[Run], is_last: bool) -> Iterator[_Started]:
    stored = [one for run in runs for one in run]
    summaries = [one.summary for one in stored]
    keys = np.concatenate([one.sample for one in summaries])
    weights = np.concatenate(
        [np.full(len(one.sample), one.stored_bytes / len(one.sample)) for one in summaries]
    )
    order = np.argsort(keys, kind="stable")
    below = np.cumsum(weights[order])
    count = math.ceil(below[-1] / limits.CHUNK_BYTES)
    cuts = keys[order][below.searchsorted(below[-1] * np.arange(1, count) / count)]
    lows = sorted({int(keys.min()), *cuts.tolist()})
    for low, following in zip(lows, [*lows[1:], int(keys.max()) + 1], strict=True):
        needed = [
            chunk
            for chunk, known in stored
            if int(known.sample[0]) < following and low <= int(known.sample[-1])
        ]
        yield _started(job, job.submit("merge", chunks.merge, needed, low, following - 1, is_last))
