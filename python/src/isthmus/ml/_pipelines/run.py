"""One run of a pipeline, as the user sees it."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from datetime import datetime
from pathlib import Path
from typing import Any

from isthmus import Future

from .picture import draw
from .records import Record, StepRecord
from .steps import hint
from .table import Table, shown


class Run:
    """The record of one run of a `Pipeline`. `run["train"]` is the value of the step "train".

    It prints as a table, and a notebook shows its graph too.
    """

    def __init__(self, folder: Path, record: Record, futures: Mapping[str, Future[Any]]) -> None:
        self._record = record
        self._futures = futures
        #: Counts the runs in the pipeline's directory, from 1.
        self.number: int = record.number
        #: The folder with the files `run.json`, `table.txt` and `graph.svg`.
        self.folder: Path = folder
        #: "finished", "failed", "interrupted", "killed", or "running" in another thread or process.
        self.status: str = record.status
        #: When the run started.
        self.started: datetime = datetime.fromisoformat(record.started)
        #: The time from the start to the end of the run, or to its last recorded event.
        self.seconds: float = record.seconds
        #: The parameters, including defaults. A description replaces a value that is large or not JSON.
        self.parameters: dict[str, Any] = record.parameters
        #: The record of each step by name, in dependency order.
        self.steps: dict[str, StepRecord] = {step.name: step for step in record.steps}

    @property
    def metrics(self) -> dict[str, float]:
        """The numbers of the steps with `metrics=True`. A name that several use becomes "step.name"."""
        uses = Counter(name for step in self.steps.values() for name in step.metrics)
        return {
            name if uses[name] == 1 else f"{step.name}.{name}": value
            for step in self.steps.values()
            for name, value in step.metrics.items()
        }

    @property
    def computed(self) -> list[str]:
        """The names of the steps that were computed, and not found in the cache."""
        return [name for name, step in self.steps.items() if step.status == "computed"]

    def future(self, name: str) -> Future[Any]:
        """The future of a step's value, which other tasks can take without fetching it."""
        if name not in self.steps:
            raise KeyError(f"run {self.number} has no step {name!r}{hint(name, self.steps)}")
        if name not in self._futures:
            raise KeyError(
                f"run {self.number} was read from its record, which has no values. Run the pipeline with the "
                "same parameters to load them from the cache"
            )
        return self._futures[name]

    def __getitem__(self, name: str) -> Any:
        return self.future(name).result()

    def table(self) -> Table:
        """A row for each step, with its status, time and backend."""
        has_details = any(step.detail for step in self.steps.values())
        return Table(
            {
                "step": step.name,
                "status": step.status,
                "seconds": None if step.seconds is None else round(step.seconds, 3),
                "language": step.language,
                "backend": step.backend,
                **({"detail": step.detail} if has_details else {}),
            }
            for step in self.steps.values()
        )

    def svg(self) -> str:
        """A picture of the graph, with the parameters, and the status, time and metrics of each step."""
        parameters = [f"{shown(name)} = {shown(repr(value))}" for name, value in self.parameters.items()]
        return draw([self._title(), *parameters], self._record.steps)

    def _title(self) -> str:
        return f"run {self.number}: {self.status} after {self.seconds:.2f} s"

    def __str__(self) -> str:
        lines = [self._title()]
        if self.parameters:
            pairs = (f"{name}={shown(repr(value))}" for name, value in self.parameters.items())
            lines.append(f"parameters: {', '.join(pairs)}")
        if metrics := self.metrics:
            lines.append("metrics: " + ", ".join(f"{name}={shown(value)}" for name, value in metrics.items()))
        return "\n".join([*lines, repr(self.table())])

    def __repr__(self) -> str:
        return f"<Run {self.number} {self.status}, {len(self.computed)} of {len(self.steps)} steps computed>"

    def _repr_html_(self) -> str:
        table: Any = self.table()
        return f"{self.svg()}{table._repr_html_()}"
