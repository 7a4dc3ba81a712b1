"""Limits of the bridge, with their reasons.

Limits of the protocol have the same values as in `Limits.swift`.
"""

OUT_OF_BAND_BYTES_MIN = 32 << 20
"""From this size on, `malloc` takes new pages for each copy of `bytes`, which costs more than the copying."""

INLINE_BYTES_MAX = 64 << 10
"""Data of at least this size is sent outside the pickle and the record, without being copied."""

ATTACHMENTS_MAX = 1_000
"""Out-of-band buffers of one pickle. A task may need many such values, with 16,384 in all."""

BUNDLED_BYTES_MAX = 1 << 20
"""Smaller buffers may be joined. Larger ones go to shared memory as they are, without a further copy."""

LOOSE_BUFFERS_MAX = 4
"""A value with more small buffers has them joined. So a task can get over 3,000 values of any form."""

BUNDLE_BYTES_MAX = 64 << 20
"""Where the next bundle of buffers begins. An array that is kept also keeps the rest of its bundle."""

BUNDLE_ALIGNMENT = 64
"""Of the buffers in a bundle. Arrow and vector instructions ask for no more."""

MAPPED_BYTES_MIN = 1 << 20
"""A smaller read-only part of a mapped file is copied. That is cheap, and the task then needs no file."""

TABLE_BYTES_MAX = 8 << 20
TABLES_KEPT_MAX = 3
"""An executor keeps so many tables with pickles up to this size. Loaded, one takes several times as much."""

ARROW_UNUSED_BYTES_MAX = 4 << 10
ARROW_UNUSED_SHARE = 4
"""An Arrow array is copied if its buffers have more unused bytes than the first, and than its size divided by
the second. Builders leave some room, which is not worth a copy."""

POLARS_SHARED_BYTES_MIN = 256 << 10
"""Polars reads a smaller frame faster from its own format than from Arrow."""

WATCHED_ITEMS_MAX = 512
"""A function sent by value is checked for changes if it captures at most this many objects.

With more, it is faster to pickle it again.
"""

WATCHED_ITEMS_PER_CLASS = 2048
"""Each class that is sent by value allows so many more, because a class is slow to pickle and to load."""

RESULT_HEADS_MAX = 32
"""Sets of classes whose pickle an executor keeps for its results. Each keeps its classes alive."""

UNWATCHED_RESULTS_MAX = 64
"""For classes that change constantly: results until an executor tries again to pickle them only once."""

LAYOUTS_MAX = 64
"""Pickles of arrays and data frames that an executor recognises. Each has up to `INLINE_BYTES_MAX` bytes."""

NEUTRAL_DEPTH_MAX = 128
"""Nesting depth of lists and dicts in a neutral value. This depth fits the stack of every reader."""

EXACT_DEPTH_MAX = 32
"""Lists and dicts that are nested deeper are pickled. This ends the search in one that contains itself."""

BOTH_FORMS_BYTES_MAX = 64 << 10
"""A pickled message or entry of a cache up to this size brings its neutral form along, for Swift.

For larger ones, that would cost programs without Swift too much time and memory.
"""

NEUTRAL_DECIMAL_DIGITS_MAX = 1_000
"""Digits of a decimal number in a neutral value.

The time for decoding grows with the square of the digits.
"""

OUTPUT_BYTES_PER_TASK_MAX = 64 << 10
"""Output kept for one task, per stream. The end is kept, because it says how the task ended."""

FAILURE_OUTPUT_BYTES_MAX = 1 << 20
"""The same for a task without a value, in whose output somebody will look for the cause."""

LOG_BYTES_PER_TASK_MAX = 64 << 10
"""Log output kept for one task. The newest records are kept, because they say how the task ended."""

SOURCE_MODULES_MAX = 1_024
"""Modules created from source text that are kept.

Beyond this, the oldest is dropped and recreated if needed.
"""

SPACES_KNOWN_MAX = 1_024
"""Global namespaces without a module that a client remembers.

A console has a few. A program that compiles formulas can create any number.
"""

SPACES_KEPT_MAX = 32
"""Such namespaces that an executor keeps with their values, for each session: the most recently used ones."""

CACHES_KEPT_MAX = 32
"""Caches of `lru_cache` that an executor keeps for a session although no global or class refers to them.

A program may create any number of such functions, and each cache may hold a model.
"""

HELD_ITEMS_MAX = 16
"""Items of a list or dict that a client keeps in order to recognise it.

Tasks mostly fill lists that start empty.
"""

RECURSION_MAX = 200_000
"""The maximum that `sys.setrecursionlimit` accepts.

A frame takes about 500 bytes. Since Python 3.11, frames are not on the C stack. Without this limit, a runaway
recursion would therefore use up all memory, which takes about a minute.
"""

TRACEBACK_FRAMES_MAX = 2_000
"""Frames of a traceback that are formatted. Only a recursion has more, and its frames are all alike."""

EXCEPTION_BASES_MAX = 32
"""Base classes listed for an exception. Only generated code has deeper hierarchies."""

TEXT_BYTES_MAX = 64 << 10
"""The maximum length of a message or traceback sent to the client. The middle of longer texts is removed."""

EXCEPTION_BYTES_MAX = 1 << 20
"""The maximum size of a pickled exception. The scheduler keeps it in memory, outside of any object store."""

METRIC_NAMES_MAX = 500
METRIC_SERIES_PER_NAME_MAX = 500
METRIC_SERIES_MAX = 5_000
"""Users' metrics in one process. The scheduler has the same limits, in `Sources/Base/MetricReports`."""

METRIC_NAME_BYTES_MAX = 128
METRIC_LABELS_MAX = 8
METRIC_LABEL_NAME_BYTES_MAX = 64
METRIC_LABEL_VALUE_BYTES_MAX = 200
METRIC_BUCKETS_MAX = 64
METRIC_UPDATES_PER_REPORT_MAX = 16
"""Together, they make a report fit into one field of a record."""

METRIC_REPORT_BYTES_MAX = 60_000
"""The updates of a larger report are sent one by one."""

METRIC_SKETCH_VALUES_MAX = 1_024
"""Rounded values of a histogram, for its quantiles. If there are more, they keep fewer digits."""

METRIC_VALUE_MAX = 1e24
"""Larger values are ignored, like infinity, because they would spoil a sum for ever."""

METRIC_VALUES_PENDING_MAX = 512
"""Values of a series that are folded at once: enough to make it cheap, and only 16 kB."""

METRIC_REPORT_SECONDS = 1.0
"""As often as the monitor samples."""

CODES_KEPT_MAX = 4_096
"""Code objects whose digests are kept for the keys of cached tasks. Reading one takes about 100 µs."""

SORTING_STEPS_MAX = 200
"""Parts of an item of a set that decide its place in a key. Each item may lead to a whole graph."""

FINGERPRINTS_KEPT_MAX = 256
"""Fingerprints that an executor keeps, about one for each cached function. Making one takes milliseconds."""

INPUT_FILE_BYTES_MAX = 64 << 20
"""A larger input of a cached call counts by its size and times, because reading it would make a hit slow."""

INPUT_FOLDER_ENTRIES_MAX = 10_000
"""Entries of a folder that a cached call only names. Each hit examines them, in about 10 µs each."""

INPUT_VALUES_SEARCHED_MAX = 10_000
"""Values of a cached call that are searched for paths, so that a large argument adds only milliseconds."""

OUTPUT_FILE_COST_BYTES = 64 << 10
"""Opening an output of a cached call to compare it takes about as long as hashing so many bytes."""

OUTPUT_NAME_PART_MIN = 3
"""A shorter text in a cached call would begin or end the names of too many files that are not its outputs."""

OUTPUT_JOURNALS_MAX = 64
"""So many files of a cached call are checked for other calls that write them. Each takes a descriptor."""

SUBMITTED_VALUES_SEARCHED_MAX = 100_000
"""So many values in the arguments of a cached call's nested tasks are searched for paths, in about 0.1 s."""

APPENDED_BYTES_COMPARED = 64 << 10
"""Of a file to which a cached call has appended, a hit compares so much before the end that it had then."""

INPUT_DIGESTS_KEPT_MAX = 4096
"""Files whose hashes an executor keeps, so that a hit need not read them again. They take about 2 MB."""

INPUT_SETTLED_NANOSECONDS = 2 * 10**9
"""A newer file may change again without new times, since the coarsest file systems count in such steps."""

PLAIN_DEPTH_MAX = 8
"""How deep the constants of a module are compared between a client and an executor. They may have cycles."""

KEY_PARTS_DEPTH_MAX = 100_000
"""The nesting of a hashed value. Only a `__reduce__` that makes new objects for ever gets there."""

IMPORT_STOP_SECONDS = 0.5
"""How long a stop waits for an import to end. Half of the usual grace is then left for `finally` blocks."""

IMPORT_STOP_POLL_SECONDS = 0.005
"""How often it looks whether the import has ended."""

CONTEXT_BYTES_MAX = 16 << 10
"""The headers of one task or message. The baggage of W3C may take half of this."""

EXIT_SECONDS = 30
"""How long threads and exit handlers may take when an executor ends. The worker has the same number."""

EXIT_OVERTIME_SECONDS = 5
"""How long the other exit handlers and the finalisation of objects may take after that. PyTorch needs one."""
