"""The bounds within which `map` chooses the size of its chunks and reads ahead, with their reasons."""

from __future__ import annotations

from typing import Final

#: The run time of a chunk. It is also read from the input for at most this time, and so is the input while a
#: result is ready.
CHUNK_SECONDS: Final = 5e-3
#: Later chunks may run for this part of the time that all earlier ones take. Each wakes several processes.
CHUNK_SHARE: Final = 4
#: The scheduler gathers the results of tasks below 50 ms.
CHUNK_SECONDS_MAX: Final = 45e-3
#: `map` judges the speed of its input by about this much of the recent past.
INPUT_SECONDS: Final = 10.0
CHUNK_ELEMENTS_MAX: Final = 16_384
CHUNK_BYTES_MAX: Final = 1 << 20
#: A chunk with a larger pickle is halved before it is sent, so that it fits into a small store. Smaller ones
#: are not, because each half would repeat an element that the chunk contains many times.
CHUNK_PICKLE_BYTES_MAX: Final = 8 << 20
#: If the tuples of a chunk have more items, it pays to search each distinct tuple only once for mutable ones.
CHUNK_ITEMS_SEARCHED_MAX: Final = 100_000
#: A chunk with more results, which are small since it has so many, is freed as a whole. That is faster.
CHUNK_RESULTS_FREED_SINGLY_MAX: Final = 1_000
#: Elements that `map` has read from its iterables but not yet returned.
LOOKAHEAD_ELEMENTS_MAX: Final = 200_000
LOOKAHEAD_BYTES_MAX: Final = 64 << 20
LOOKAHEAD_CHUNKS_MAX: Final = 512
