"""Makes one run: starts each step when its inputs have values, and keeps the record up to date."""

from __future__ import annotations

import contextlib
import graphlib
import logging
import numbers
import time
from collections.abc import Iterator, Mapping
from datetime import datetime, timezone
from pathlib import Path
from typing import Any, NamedTuple

from isthmus import FIRST_COMPLETED, Client, Future, wait
from isthmus_bridge.runtime.files.names import without_secrets

from .._output import show_output
from . import records
from .placing import Left, Place, Placer
from .records import Record, StepRecord
from .run import Run
from .steps import Step, language
from .submitting import Ended, Progress, has_value, perform, report

_logger = logging.getLogger("isthmus")


class Planned(NamedTuple):
    """A step with what one run gives it."""

    step: Step
    parameters: dict[str, Any]
    stamp: tuple[Any, ...]
    place: Place

    @property
    def needs(self) -> list[str]:
        """The steps whose values it takes."""
        return list({one.source: None for one in self.step.inputs if one.source not in self.parameters})


class Driver:
    """`plan` has each step after its inputs."""

    def __init__(self, client: Client, plan: list[Planned], folder: Path, placer: Placer) -> None:
        self._placer = placer
        self._left: dict[str, Left | None] = {}
        self._client = client
        self._folder = folder
        self._plan = {one.step.name: one for one in plan}
        self._steps = {
            name: StepRecord(name, one.needs, language(one.step.function)) for name, one in self._plan.items()
        }
        started = datetime.now(timezone.utc).isoformat(timespec="seconds")
        self._record = Record(int(folder.name), started, _parameters(plan), list(self._steps.values()))
        self._start = time.monotonic()
        self._order = graphlib.TopologicalSorter({name: step.inputs for name, step in self._steps.items()})
        self._running: dict[str, tuple[Progress, list[Future[Any]]]] = {}
        self._values: dict[str, Future[Any]] = {}
        self._files: dict[str, tuple[Any, ...]] = {}
        self._failure: tuple[str, BaseException] | None = None

    def run(self) -> Run:
        """Raises the error of the first step that fails, when the steps that had started have ended."""
        try:
            self._drive()
        except BaseException as error:
            for _, futures in self._running.values():
                for future in futures:
                    future.cancel(running=True)
            with contextlib.suppress(OSError):
                self._end("failed" if isinstance(error, Exception) else "interrupted")
            raise
        run = self._end("finished" if self._failure is None else "failed")
        if self._failure is not None:
            name, failure = self._failure
            note = f"in the step {name!r} of the run {self._folder}"
            # `add_note` needs Python 3.11.
            vars(failure)["__notes__"] = [*getattr(failure, "__notes__", ()), note]
            raise failure
        return run

    def _drive(self) -> None:
        self._order.prepare()
        while True:
            for name in self._order.get_ready():
                if self._failure is None:
                    self._begin(name)
            if not self._running:
                return
            self._save()
            awaited = [one for _, futures in self._running.values() for one in futures if not one.done()]
            if all(not all(one.done() for one in futures) for _, futures in self._running.values()):
                wait(awaited, return_when=FIRST_COMPLETED)
            for name, (progress, futures) in list(self._running.items()):
                if all(future.done() for future in futures):
                    self._advance(name, progress)

    def _begin(self, name: str) -> None:
        step, parameters, stamp, place = self._plan[name]
        self._steps[name].status = "running"
        inputs = {source: self._values[source] for source in self._steps[name].inputs}
        stamp += tuple(state for source in inputs for state in self._files[source])
        own = self._folder.parent.parent
        place = self._placer.after(step, place.with_newcomers(), filter(None, map(self._left.get, inputs)))
        self._advance(name, perform(self._client, step, place, stamp, {**parameters, **inputs}, own))

    def _advance(self, name: str, progress: Progress) -> None:
        try:
            self._running[name] = progress, next(progress)
            return
        except StopIteration as stop:
            ended: Ended = stop.value
        except Exception as error:
            self._fail(name, error)
            return
        try:
            self._conclude(name, ended)
        except Exception as error:
            self._fail(name, error)

    def _conclude(self, name: str, ended: Ended) -> None:
        record, outcome = self._steps[name], ended.work.outcome
        show_output(ended.work)
        if outcome is not None and outcome.backend:
            record.seconds, record.backend, record.task_id = outcome.ran, outcome.backend, ended.work.task_id
        if not has_value(ended.value):
            try:
                failure = ended.value.exception()
            except Exception as cancelled:
                failure = cancelled
            if failure is not None:
                self._fail(name, failure)
                return
        if self._plan[name].step.has_metrics:
            record.metrics = _metrics(name, ended.value.result())
        stored = ended.value.outcome
        record.detail = report(name, ended.value)
        record.status = "cached" if ended.is_cached else "computed"
        self._values[name], self._files[name] = ended.value, ended.files
        self._left[name] = ended.left
        hosts = self._placer.hosts | self._plan[name].place.workers.hosts
        record.host = hosts.get(stored.worker, "") if stored else ""
        del self._running[name]
        self._order.done(name)

    def _fail(self, name: str, error: BaseException) -> None:
        record = self._steps[name]
        record.status, record.detail = "failed", without_secrets(f"{type(error).__name__}: {error}")
        self._running.pop(name, None)
        self._failure = self._failure or (name, error)
        if self._running:
            others = ", ".join(self._running)
            _logger.warning(
                "step %r failed (%s); waiting for %s, to keep the work", name, record.detail, others
            )

    def _save(self) -> None:
        self._record.seconds = time.monotonic() - self._start
        records.save(self._folder, self._record)

    def _end(self, status: str) -> Run:
        self._record.end(status)
        self._save()
        run = Run(self._folder, self._record, self._values)
        records.write(self._folder / "table.txt", f"{run}\n")
        records.write(self._folder / "graph.svg", run.svg())
        return run


def _parameters(plan: list[Planned]) -> dict[str, Any]:
    """Where steps have different defaults for one name, each is recorded as "step.name"."""
    uses: dict[str, dict[str, Any]] = {}
    for step, parameters, *_ in plan:
        for name, value in parameters.items():
            uses.setdefault(name, {})[f"{step.name}.{name}"] = records.recorded(value)
    found: dict[str, Any] = {}
    for name, values in uses.items():
        first, *others = values.values()
        found.update({name: first} if all(other == first for other in others) else values)
    return found


def _flat(mapping: Mapping[Any, Any], prefix: str = "") -> Iterator[tuple[str, Any]]:
    for name, item in mapping.items():
        yield from (
            _flat(item, f"{prefix}{name}.") if isinstance(item, Mapping) else [(f"{prefix}{name}", item)]
        )


def _metrics(step: str, value: Any) -> dict[str, float]:
    found: dict[str, float] = {}
    for name, item in _flat(value if isinstance(value, Mapping) else {step: value}):
        # The scalars of NumPy and PyTorch.
        number = item.item() if getattr(item, "shape", None) == () else item
        if isinstance(number, numbers.Real):
            found[name] = int(number) if isinstance(number, numbers.Integral) else float(number)
    if not found:
        raise TypeError(
            f"the step {step!r} has metrics=True, so it must return a number or a dict with numbers; its "
            f"{type(value).__name__} has none"
        )
    return found
