"""The sizes in which files are read."""

from __future__ import annotations

from typing import Final

#: What one task reads of a text file: about 0.25 s of work.
PIECE_BYTES: Final = 32 << 20
#: The same for Parquet.
PIECE_ROWS: Final = 1 << 22
#: The text that is parsed at once. It fits a cache, and an irregular line slows down only so much.
BLOCK_BYTES: Final = 1 << 20
#: A longer line is a sign of another format, such as JSON. A node of METIS may have millions of neighbours.
LINE_BYTES_MAX: Final = 256 << 20
#: The separator and the header are found from so many lines that are neither empty nor comments.
SAMPLE_ROWS: Final = 100
#: A header is looked for in so many of them.
TITLE_ROWS_MAX: Final = 30
#: Integer ids are numbered with a table, not by hashing, if that has at most so many entries for each one.
TABLE_ENTRIES_PER_ID: Final = 8
#: Node numbers are looked up in runs of so many, whose conversion to 64 bits stays in a cache.
LOOKUP_RUN: Final = 1 << 16
#: A float cannot tell larger integers from their neighbours.
EXACT_FLOAT_MAX: Final = 2**53 - 1
#: Spreadsheets write numbers from this size on with an exponent. Like `%g`, they keep so many digits.
SPREADSHEET_EXPONENT_MIN: Final = 10**11
ROUNDED_DIGITS: Final = 6
#: The Unix times of the years 1990 to 2040, in seconds.
UNIX_TIMES: Final = range(631_152_000, 2_240_611_200)
#: With fewer edges, the first one has their number as its target too often by chance.
COUNTED_EDGES_MIN: Final = 3
#: A value in an error message is cut after so many characters.
SHOWN_CHARACTERS: Final = 60
