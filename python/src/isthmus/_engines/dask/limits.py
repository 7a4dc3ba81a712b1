"""The limits of task graphs and of Dask collections, with their reasons."""

from __future__ import annotations

from typing import Final

#: Submitted tasks of one graph, counted from the oldest unfinished one. This is enough for thousands of
#: slots, and it bounds the memory that a graph needs here and in the cluster.
GRAPH_TASKS_MAX: Final = 32_768

#: Dask graphs up to this size are submitted in Dask's order, which keeps fewer values at a time. Finding this
#: order costs about 30 microseconds per node, as much as a task; larger graphs are submitted depth first.
ORDERED_NODES_MAX: Final = 20_000
#: How deep in a node, and in containers of which length, an object that other nodes share is looked for.
#: Every node of a graph is searched, so this must stay cheap. A longer container is shared as a whole.
CONSTANT_DEPTH_MAX: Final = 8
CONSTANT_PARTS_MAX: Final = 64
#: Dask's `persist` warns if it brings more than this into the client. Less does no harm there.
PERSISTED_HERE_BYTES_MAX: Final = 32 << 20
#: How many functions may stand between `dask.persist` and the client for that warning.
SCHEDULER_WRAPPERS_MAX: Final = 4
#: Of Dask's settings, an embedded cluster inherits this much. Linux allows a variable twice as much.
INHERITED_SETTINGS_BYTES_MAX: Final = 64 << 10
#: A shuffle with more input and output partitions than this has several stages. Each stage moves all rows
#: again, but a single one needs a task for each pair of partitions. Dask's own limit is the same.
SHUFFLE_BRANCHES_MAX: Final = 32
