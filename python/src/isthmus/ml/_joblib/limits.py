"""The limits of the backend for joblib."""

from typing import Final

#: Below this size, sending an argument with each batch costs less than a dependency on a value.
SHARED_BYTES_MIN: Final = 64 * 1024
#: Longer containers are not searched for large values, which would cost more than pickling them.
SEARCHED_ITEMS_MAX: Final = 64
#: Deep enough for `params={"fit": {"sample_weight": array}}`; it also ends the search of a cycle.
SEARCHED_DEPTH_MAX: Final = 4
#: Values without weak references are kept alive to be recognised, so only the latest ones are.
PINNED_VALUES_MAX: Final = 16
#: The most objects of which a call remembers whether they are large; a few hundred KiB.
REMEMBERED_OBJECTS_MAX: Final = 4096
#: Batches that come back faster than this spend their time in transit, so more of them are sent ahead.
SHORT_BATCH_SECONDS: Final = 0.002
#: How many more, for each job: enough to hide a round trip.
AHEAD_PER_JOB: Final = 32
#: In a task, how long a wait that lends the slot lasts before it takes in newer batches.
LENDING_SECONDS: Final = 0.25
