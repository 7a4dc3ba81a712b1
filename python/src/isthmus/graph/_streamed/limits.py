"""The sizes in which the edges of a streamed graph pass through an object store."""

from __future__ import annotations

from typing import Final

#: A block takes about this share of the smallest store. A task has a few, a result, and node vectors.
BLOCKS_PER_STORE: Final = 8
#: Larger blocks are no faster, and leave less work for other slots.
BLOCK_BYTES_MAX: Final = 64 << 20
#: The blocks that a task of the sort reads take at most this share of a store. Its result may be as large.
GROUP_SHARE: Final = 3 / 8
#: One round of the sort divides a range into as many parts as a task reads blocks, but at most so many: the
#: task of each part looks at all of those edges.
FAN_OUT_MAX: Final = 16
#: So many blocks make a stripe at most.
STRIPE_BLOCKS: Final = 2
#: The edges of a block that are drawn to choose the ranges. They are then even to a few percent.
SAMPLE_EDGES: Final = 512
#: An edge between numbered nodes, with a weight.
EDGE_BYTES: Final = 16
