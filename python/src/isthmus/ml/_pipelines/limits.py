"""The limits of pipelines."""

from typing import Final

#: A larger file counts by its size and times, because reading it would delay every run by more than 0.1 s.
HASHED_FILE_BYTES_MAX: Final = 64 << 20

#: A parameter may be a whole data set. A record keeps this much of its description.
RECORDED_CHARACTERS_MAX: Final = 1000

#: Longer texts are cut in tables and pictures, so that a row fits a screen.
SHOWN_CHARACTERS_MAX: Final = 48
