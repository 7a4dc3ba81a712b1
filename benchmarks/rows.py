"""A figure of Isthmus beside that of a peer, which is what every benchmark reports."""

from __future__ import annotations

import contextlib
import json
import math
import os
import sys
from dataclasses import asdict, dataclass

#: This variable names the file in which `benchmarks.suite` collects the rows of a program.
COLLECTED = "ISTHMUS_BENCHMARK_ROWS"


@dataclass
class Row:
    """One measurement. Rows with the same `what` and different peers share a line of a table."""

    what: str
    ours: float | None
    unit: str = ""
    """Of both figures. More is better if it ends with `/s`, and less otherwise."""
    peer: str = ""
    theirs: float | None = None
    is_score: bool = False
    """Whether more is better although the figures are not rates."""

    def __post_init__(self) -> None:
        self.ours, self.theirs = _plain(self.ours), _plain(self.theirs)

    @property
    def ratio(self) -> float | None:
        """How many times better Isthmus is, from the figures as they are printed, so a reader can check it.

        Counts and relative figures have none: half the overhead is not twice the speed.
        """
        if not self.ours or not self.theirs or (self.unit in ("", "%") and not self.is_score):
            return None
        ours, theirs = (float(number(one).replace(",", "")) for one in (self.ours, self.theirs))
        return float(f"{ours / theirs if self.is_score or self.unit.endswith('/s') else theirs / ours:.2g}")

    def report(self) -> None:
        """Print the row, and hand it to the suite if that has started this program."""
        _refuse_quick_build()
        line = f"{self.what}: {number(self.ours)} {self.unit}".rstrip()
        line += f"; {self.peer} {number(self.theirs)}" if self.peer else ""
        line += f" ({times(self.ratio)})" if self.ratio else ""
        print(line, flush=True)
        _collect(asdict(self))


def report_failure(message: str) -> None:
    """Say that a measurement has failed while the program goes on. The suite then fails its part."""
    print(message, file=sys.stderr)
    _collect(message)


def _refuse_quick_build() -> None:
    # A program that has not imported the client has not started a cluster.
    if embedded := sys.modules.get("isthmus._client.embedded"):
        with contextlib.suppress(embedded.ClusterError):
            if embedded.find_binary().endswith("/isthmus-local"):
                sys.exit("The quick build is not optimised, so it gives no figures. Run `make setup-bench`.")


def _collect(value: object) -> None:
    if path := os.environ.get(COLLECTED):
        with open(path, "a", encoding="utf-8") as file:
            file.write(json.dumps(value) + "\n")


def _plain(value: float | None) -> float | None:
    """JSON has neither NaN nor NumPy's numbers."""
    return None if value is None or not math.isfinite(value) else float(value)


def number(value: float | None) -> str:
    """A figure with three significant digits, or all of its whole part."""
    if value is None:
        return "-"
    return f"{value:,.0f}" if abs(value) >= 100 else f"{value:.3g}"


def times(ratio: float) -> str:
    """A ratio with two significant digits, which is all that the noise allows, and without an exponent."""
    rounded = float(f"{ratio:.2g}")
    return f"{rounded:,.{max(0, 1 - math.floor(math.log10(abs(rounded))))}f}x"
