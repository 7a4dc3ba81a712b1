"""The figures of a run as rows."""

from __future__ import annotations

from collections.abc import Iterator

from ..engines import title_of
from ..measurements import Figures
from ..rows import Row

#: Key, title and unit. Smaller figures are better.
ROWS = [
    ("local argument_s", "a 1 GB array as an argument", "s"),
    ("local argument_first_s", "the same, as the first large value of a cluster", "s"),
    ("local argument_bound", "the best run, relative to one copy and the sum in one process", ""),
    ("local result_s", "a 1 GB array as a result", "s"),
    ("local result_bound", "the same, relative to making and summing it in one process", ""),
    ("local shared_us", "10,000 tasks that read one `put` array of 100 MB, each", "µs"),
    ("local shared_plain", "the same, relative to tasks that take a number", ""),
    ("local shared_tiny", "the same, relative to a `put` array of one element", ""),
    ("local frame_us", "2,500 tasks on one frame of 2.4 MB, each", "µs"),
    ("unix broadcast_s", "broadcast of 100 MB to 8 workers, one machine", "s"),
    ("near broadcast_s", "broadcast of 100 MB to 8 workers, one machine, joined by TCP", "s"),
    ("tcp broadcast_s", "broadcast of 100 MB to 8 workers, TCP", "s"),
    ("unix shuffle_s", "shuffle of 2 GB over 4 workers, one machine", "s"),
    ("near shuffle_s", "shuffle of 2 GB over 4 workers, one machine, joined by TCP", "s"),
    ("tcp shuffle_s", "shuffle of 2 GB over 4 workers, TCP", "s"),
    ("unix rechunk_s", "Dask, 4 workers: rechunk of 512 MB", "s"),
    ("unix groupby_s", "Dask: groupby of 8 million rows", "s"),
    ("unix merge_s", "Dask: merge of two such frames", "s"),
    ("unix frame_shuffle_s", "Dask: shuffle of such a frame", "s"),
    ("unix svd_s", "Dask: `da.linalg.svd` of 128 MB", "s"),
]


def rows(results: dict[str, Figures]) -> Iterator[Row]:
    """Each figure of Isthmus beside that of each peer that has one."""
    for key, title, unit in ROWS:
        ours = results.get("isthmus", {}).get(key)
        peers = [name for name, figures in results.items() if name != "isthmus" and key in figures]
        for name in peers:
            yield Row(title, ours, unit, title_of(name), results[name][key])
        if ours is not None and not peers:
            yield Row(title, ours, unit)
