"""The limits of maps. docs/graphs/pictures.md states those that a user can meet."""

from __future__ import annotations

#: The side of a tile in pixels, as in most web maps.
TILE = 256
#: The deepest level has 2^30 pixels on a side. Browsers cannot place elements much further apart.
LEVELS = 23
#: The bits of each coordinate in a key of the curve. A cell is then smaller than a tile of the deepest level.
CURVE_BITS = 24

#: Rows with one entry in the index. A deep tile reads a few blocks, and 200 million rows have 6 MB of index.
BLOCK_ROWS = 1024
#: The size of a sorted partition: large beside the cost of a task, and small beside an object store.
CHUNK_BYTES = 16 << 20
#: What one task reads, so that the tasks of several slots fit into a store of 1 GiB. A merge may read twice
#: as much.
TASK_BYTES = 96 << 20
#: The most sorted runs that one task merges. Small runs travel as arguments, so more would copy more.
MERGED_MAX = 16
#: The keys and places that are known of each partition. Merged ones then differ in size by a few per cent.
SAMPLED = 128

#: The tiles from which a level gets its colour scale. They are all tiles of the levels 0 to 2.
SCALE_TILES = 16

#: A tile with more points has no ids, because there would be no room for most of them.
MARKS_MAX = 500
#: The same for the last level of an export, where a point without a mark can never be clicked.
EXPORTED_MARKS_MAX = 2000
#: Of a fuller tile of a graph, the page gets so many of the largest nodes. More labels would not fit on it.
LARGEST = 32
#: A search lists so many points, which fit below its field.
FOUND_MAX = 10
#: The ids that an export can search. The page loads them as one file, of about 40 MB.
EXPORTED_IDS_MAX = 1_000_000
#: How many pixels a click may be away from its point.
REACH = 10
#: A row shows so many columns, and so many characters of each, which keeps the marks of a tile small.
COLUMNS_MAX = 50
CHARACTERS_MAX = 300

#: An export without `levels` stops here, at 1,365 tiles or fewer and 8,192 pixels on a side.
EXPORTED_LEVELS = 6
#: Each level has four times the files of the one before. These have up to 87,381 tiles.
EXPORTED_LEVELS_MAX = 9
#: The tiles that an export draws ahead of the one that it writes, which keeps many slots busy.
EXPORTED_AHEAD = 64

#: Nobody can ask for the tiles of a program that has ended, so they expire.
CACHE_SECONDS = 3600
#: A cache that is slower than this, as after the loss of a worker, counts as a miss.
CACHE_TIMEOUT_SECONDS = 1
#: How often a request that waits for a task looks whether the browser still wants the answer.
POLL_SECONDS = 0.05
#: A connection that is silent for so long is closed, which ends its thread.
IDLE_SECONDS = 60
#: The time in which a connection has to show the token. The server looks twice a second, so none lasts 5 s.
STRANGER_SECONDS = 4.25
#: Connections that have not shown it. Each has a thread.
STRANGERS_MAX = 256
#: They get at most one in so many of the descriptors that the process may have.
STRANGER_DESCRIPTOR_SHARE = 16
