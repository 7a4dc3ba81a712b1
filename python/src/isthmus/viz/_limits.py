"""The limits of pictures, and the sizes in which their work is divided."""

from __future__ import annotations

from typing import Final

#: Few viewers open a wider or higher picture.
SIDE_MAX: Final = 1 << 14
#: A poster of 8,192 x 8,192 pixels. Colouring needs about 50 bytes for each.
PIXELS_MAX: Final = 1 << 26
#: One grid. A task holds one, and so does the calling process.
GRID_BYTES_MAX: Final = 1 << 30
#: A column with more distinct values holds ids or measurements, and the names would fill the client.
CATEGORIES_MAX: Final = 1 << 20
#: Larger discs hide each other, and their cost grows with the square.
RADIUS_MAX: Final = 32
#: The largest radius that is chosen for sparse points.
AUTOMATIC_RADIUS_MAX: Final = 4
#: The same for the largest of the nodes that have sizes.
SIZED_RADIUS_MAX: Final = 16
#: Up to here, a 32-bit count for each category is no larger than the four sums of a mixed colour.
SEPARATE_CATEGORIES_MAX: Final = 8
#: A legend names the largest categories. The eye tells no more colours apart.
LEGEND_ENTRIES_MAX: Final = 12
#: The equalised scale is fitted to a sample of so many cells, which is exact to a level of colour.
SCALE_SAMPLE_MAX: Final = 1 << 18

#: The number of rows of each partition, evenly spread, that are compared in their order.
COMPARED_ROWS_MAX: Final = 1 << 16

#: Files with fewer rows are read before a cluster would have started.
LOCAL_FILE_ROWS_MAX: Final = 1 << 22
#: A task or thread counts at least so many points, some 5 ms, and as many as its grid has cells.
TASK_STEPS_MIN: Final = 1 << 19
#: The partitions of one task. More would only make its arguments large.
TASK_PARTS_MAX: Final = 256
#: A line costs as much as this many points, if it is of a typical length.
STEPS_PER_LINE: Final = 16
#: The rows of a partition that is cut from a large table or file: 32 MiB of coordinates.
PART_ROWS: Final = 1 << 21
#: The rows that one task counts at most, so that a loss is cheap and 32 bits hold its counts.
TASK_ROWS_MAX: Final = 1 << 25
#: The stored partitions of one task take at most this share of the smallest store.
TASK_STORE_SHARE: Final = 1 / 4
#: The grids of unfinished tasks take at most this share of all stores.
GRIDS_STORE_SHARE: Final = 1 / 4
#: A row group of Parquet may have so many rows, and so many more for each byte of its file. A few bytes can
#: declare any number of equal rows, which would fill the memory.
GROUP_ROWS_FREE: Final = 1 << 24
GROUP_ROWS_PER_BYTE: Final = 32
