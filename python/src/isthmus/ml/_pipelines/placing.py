"""Lets each step run where its files are, and if possible where its stored values are."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from isthmus import Client, ClusterError, Future, NodeInfo
from isthmus_bridge.runtime.files.names import is_url, shown
from isthmus_bridge.tasks.cached.directory import opened, substitute

from ..._services.places import finding
from ..._services.places.finding import Search, Source
from ..._services.places.workers import ANY, Workers, answers
from .hearing import Need, having_all, heard
from .stamps import paths_in
from .steps import Step, has_engine, language, option_of


class Left(NamedTuple):
    """The files that the value of a step refers to."""

    paths: list[str]
    #: The worker whose files they are.
    worker: str
    #: For a lazy frame, whose paths are not known: the workers that have them.
    readers: list[str] | None = None


@dataclass(frozen=True)
class Place:
    """Where a step may run."""

    workers: Workers
    sessions: list[str]
    #: Whether these workers run the step itself, and not only the tasks around it.
    runs_step: bool
    #: The paths of its parameters that only the client has.
    sent: dict[str, Source] = field(default_factory=dict)
    #: If the workers do not share the directory of results, the one that keeps those of this step.
    home: str | None = None
    has_own_results: bool = False
    #: Its own files, and the workers that have not said whether they have them.
    needs: list[Need] = field(default_factory=list)
    silent: list[str] = field(default_factory=list)
    #: The files that these workers are known to have; None if some are those of a lazy frame.
    files: tuple[str, ...] | None = ()
    #: Asks the workers that have joined since, and waits for the one that is given.
    admit: Callable[[Place, str | None], Place] | None = None

    def with_newcomers(self, ended: Future[Any] | None = None) -> Place:
        """With the workers that have joined since and have the files. The same object if there are none.

        Options can only exclude known workers, so a task that has `ended` may have run on such a newcomer.
        """
        worker = ended.outcome.worker if ended is not None and ended.outcome is not None else None
        if self.admit is None or (ended is not None and (not worker or worker in self.workers.hosts)):
            return self
        return self.admit(self, worker)

    def options(self, *, is_step: bool = False) -> dict[str, Any]:
        """For tasks that have to see the files which the step sees, but do not ask for its resources."""
        unfit = () if is_step or self.workers.are_here else self.workers.unfit
        return self.workers.among([self.home] if self.home else self.sessions, unfit)

    def having(self, name: str) -> Place:
        """With one more file that a new worker needs."""
        return self if self.files is None else replace(self, files=(*self.files, name))

    def within(self, sessions: Collection[str], step: Step, what: str) -> Place:
        """Without the workers that lack a file."""
        if both := [one for one in self.sessions if one in sessions]:
            return replace(self, sessions=both, home=self.home if self.home in both else None)
        raise ClusterError(
            f"the step {step.name!r} can run only on {self.workers.named(self.sessions)}, without {what}. "
            "Use a folder that the workers share, pass the data, or pass a place for output as a string"
        )


class Placer:
    """For one run. `hosts` says where earlier runs have left the value of each step."""

    def __init__(self, client: Client, own: Path, hosts: Mapping[str, str]) -> None:
        self._client, self._own, self._hosts = client, str(own), hosts
        self._view = client.options(backend="native", name="pipeline (files)")
        self._all = Workers(client)
        self._apart: dict[str, list[str]] = {}

    @property
    def hosts(self) -> dict[str, str]:
        """The machine of each worker, also of those that have joined during the run."""
        return self._all.hosts

    def _everywhere(self, step: Step) -> Place:
        if not has_engine(step):

            def fits(node: NodeInfo) -> bool:
                lacks = language(step.function) == "swift" and step.function.name not in node.swift_functions
                return not lacks and node.capacity(option_of(step, "resources")) > 0

            able = Workers(self._client, option_of(step, "affinity"), option_of(step, "anti_affinity"), fits)
            # Other steps may ask for workers that run no Python.
            if ANY not in able.hosts or language(step.function) == "python":
                return Place(able, list(able.hosts), True)
        return Place(self._all, list(self._all.hosts), False)

    def placed(self, step: Step, parameters: Iterable[Any]) -> tuple[Step, Place]:
        """The step with its `files` as its workers spell them. Each has to exist, here or there."""
        parameters = list(parameters)
        place, files = self._everywhere(step), list(map(str, step.files))
        passed = [] if place.workers.are_here or not place.runs_step else paths_in(parameters)
        # As a folder, "." could be a worker's whole disk.
        pairs = [
            (one, one if os.path.isdir(one) else given)
            for one, given in zip(files, step.spelled, strict=True)
        ]
        names = list(dict.fromkeys([*passed, *(name for pair in pairs for name in pair)]))
        search = Search(self._view, place.workers, names, self._own)
        needs = [Need((name,), language(step.function) == "python") for name in passed]
        needs += [Need(pair, not place.runs_step) for pair in pairs]
        sources, errors, silent = heard(search, place.workers, place.sessions, step.name, needs)
        place = replace(place, needs=needs, silent=silent)
        theirs = {name for name, source in sources.items() if source.holders or source.differing}
        is_remote = not place.workers.are_here
        files = [
            given if is_remote and one not in theirs and given in theirs else one for one, given in pairs
        ]
        for name in files if step.options["cache"] else ():
            if name in errors and not self._is_folder(place, name):
                raise FileNotFoundError(
                    f"the step {step.name!r} depends on {shown(name)}, which does not exist: "
                    f"{errors[name].strerror}"
                )
        can_send = language(step.function) == "python"
        for name in dict.fromkeys([*passed, *files]):
            # The client's version of a parameter counts, also if workers have another under its name.
            is_own = (
                name in passed and name in sources and sources[name].is_here and not sources[name].holders
            )
            if is_own and can_send:
                place.sent[name] = sources[name]
            elif name in theirs:
                source = sources[name] if sources[name].holders or is_own else search.source(name, ANY)
                if source.differing and (is_own or not source.is_here):
                    raise ClusterError(
                        f"the step {step.name!r} needs {source.name}, which is not the same on all machines: "
                        f"{place.workers.named(source.differing)} has another version. Make the copies "
                        "equal, or choose workers with the option affinity"
                    )
                place = place.within(source.holders, step, source.name).having(name)
        step = replace(step, files=tuple(name if is_url(name) else Path(name) for name in files))
        apart = [one for one in self._with_own_results(step.options["cache"]) if one in place.sessions]
        home = next((one for one in apart if place.workers.hosts[one] == self._hosts.get(step.name)), None)
        is_open = place.runs_step and not place.workers.are_here
        admit = partial(self._admitted, step, parameters) if is_open else None
        return step, replace(place, home=home, has_own_results=bool(apart), admit=admit)

    def _admitted(self, step: Step, parameters: list[Any], place: Place, awaited: str | None) -> Place:
        """A new worker may run a step if it has the same files as one that was chosen for the step."""
        present = self._everywhere(step)
        workers = present.workers
        joined = [one for one in workers.hosts if one not in place.workers.hosts and one != ANY]
        if not joined or not present.runs_step:
            return place
        self._all = Workers(self._client)
        kept = [one for one in place.sessions if one in workers.hosts]
        if not kept:
            return self.placed(step, parameters)[1]
        if place.files is None:
            joined = []
        elif place.files:
            search = Search(self._view, workers, place.files, self._own, kept[0])
            needs = [Need((name,)) for name in place.files if not search.lacks(name, kept[0])]
            asked = [awaited] if awaited in joined else [*kept, *joined]
            joined = having_all(
                joined, needs, heard(search, workers, asked, step.name, needs, kept[0]).sources
            )
        home = place.home if place.home in kept else None
        silent = [one for one in place.silent if one in workers.hosts]
        return replace(place, workers=workers, sessions=[*kept, *joined], home=home, silent=silent)

    def _is_folder(self, place: Place, name: str) -> bool:
        """It may be empty."""
        view = self._view.options(**place.options())
        return not is_url(name) and (os.path.isdir(name) or view.submit(os.path.isdir, name).result())

    def _with_own_results(self, cache: Any) -> list[str]:
        """The workers that are free now, unless they share this directory."""
        if not isinstance(cache, str) or is_url(cache) or len(set(self._all.hosts.values())) < 2:
            return []
        if cache not in self._apart:
            views = {one: self._view.options(**self._all.at(one)) for one in self._all.hosts}
            asked = {one: view.submit(folder_stamp, cache) for one, view in views.items()}
            done = answers(asked, lambda _: 3 * finding.BRIEF_SECONDS)
            stamps = {None if future.exception() else future.result() for future in done.values()}
            self._apart[cache] = list(done) if len(stamps) > 1 or None in stamps else []
        return self._apart[cache]

    def after(self, step: Step, place: Place, inputs: Iterable[Left]) -> Place:
        """With the files that earlier steps have written. Other workers may have those of earlier runs."""
        for paths, worker, readers in inputs if place.runs_step and ANY not in place.sessions else ():
            if readers is not None:
                place = self._reconsidered(step, place, readers)
                place = place.within(readers, step, "the files of a lazy frame")
                place = replace(place, files=None)
            search = Search(self._view, self._all, paths, self._own, worker)
            # A path that its own step has not written is no file to look for.
            needs = [Need((name,)) for name in paths if not search.lacks(name, worker)]
            able = [*place.sessions, *place.silent]
            sources = heard(search, self._all, able, step.name, needs, worker).sources
            for name in paths:
                with contextlib.suppress(OSError):
                    holders = (sources.get(name) or search.source(name, worker)).holders
                    place = self._reconsidered(step, place, holders)
                    place = place.within(holders, step, f"{name} of {self._all.named(holders)}").having(name)
        return place

    def _reconsidered(self, step: Step, place: Place, wanted: list[str]) -> Place:
        """If only workers will do that were silent about the step's own files, they are asked again."""
        silent = [one for one in place.silent if one in wanted]
        if not silent or set(wanted) & set(place.sessions):
            return place
        names = list(dict.fromkeys(name for need in place.needs for name in need.names))
        search = Search(self._view, place.workers, names, self._own)
        needs = [Need(need.names) for need in place.needs if need.names[0] not in place.sent]
        able = having_all(silent, needs, heard(search, place.workers, silent, step.name, needs).sources)
        return replace(place, sessions=able, silent=[], home=None) if able else place


def moved_folder(path: str) -> tuple[str, str] | None:
    """The task that finds the substitute of a directory of results, if one is needed, and its notice."""
    notice = opened(path, "")[1]
    return (substitute(path), notice) if notice else None


def folder_stamp(path: str) -> tuple[int, int] | None:
    """The task that tells whether workers share a folder."""
    with contextlib.suppress(OSError):
        status = os.stat(path if os.path.exists(path) else substitute(path))
        return status.st_ino, status.st_ctime_ns
    return None
