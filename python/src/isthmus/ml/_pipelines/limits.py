"""The limits of pipelines."""

from typing import Final

#: A larger file counts by its size and times, because reading it would delay every run by more than 0.1 s.
HASHED_FILE_BYTES_MAX: Final = 64 << 20

#: A parameter may be a whole data set. A record keeps this much of its description.
RECORDED_CHARACTERS_MAX: Final = 1000

#: Longer texts are cut in tables and pictures, so that a row fits a screen.
SHOWN_CHARACTERS_MAX: Final = 48

#: The files that a step is sent are in the memory of the client and of its executor at once.
SENT_BYTES_MAX: Final = 256 << 20

#: So many of the latest records are read to find the machine that has the values of a step.
RECALLED_RUNS: Final = 20

#: Runs that claim one number at a URL pause for up to this long, times the number of their attempts.
CLAIM_PAUSE_SECONDS: Final = 0.05

#: After so many attempts, a run leaves out a number that another one has claimed but not taken.
CLAIM_ATTEMPTS_PER_NUMBER: Final = 5

#: The pauses then add up to about half a minute, which is enough for dozens of runs that start together.
CLAIM_ATTEMPTS_MAX: Final = 50
