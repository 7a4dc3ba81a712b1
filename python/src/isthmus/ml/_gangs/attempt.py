"""One attempt of a gang: starts the ranks, answers their requests, and notices the first failure."""

from __future__ import annotations

import logging
import threading
import uuid
from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

import isthmus

from .._crews import LOSSES, dismiss
from .._nearby import Listener, Reply
from .._output import show_output
from . import limits
from .network import Site
from .ports import Address
from .rank import Place, Verb

if TYPE_CHECKING:
    from isthmus import Actor, Client, Future

_log: Final = logging.getLogger("isthmus")


@dataclass
class Checkpoints:
    """What the client keeps from one attempt to the next."""

    shared: bytes | None = None
    own: list[bytes] | None = None


class Attempt:
    """Owns the actors until `stop`."""

    def __init__(self, client: Client, placed: list[tuple[Actor, Site]], checkpoints: Checkpoints) -> None:
        self._client, self._checkpoints = client, checkpoints
        self._actors = [actor for actor, _ in placed]
        self._sites = [site for _, site in placed]
        self._runs: list[Future[Any]] = []
        #: The calls that are not dealt with, each with its rank.
        self._open: dict[Future[Any], int] = {}
        #: The ranks that wait for the others.
        self._meeting: dict[int, tuple[Verb, bytes]] = {}
        self._results: dict[int, Any] = {}
        self._saver: int | None = None
        #: The threads of the listener deal with requests too.
        self._lock = threading.Lock()
        self._replies: dict[int, Reply] = {}
        self._are_all_nearby = False
        self._listener: Listener | None = None
        #: The errors by rank, in the order in which they were seen.
        self.failures: dict[int, BaseException] = {}

    def prepare(self, job: list[Any], number: int) -> None:
        """Everything that can fail before the function runs, so that all ranks begin it or none."""
        sites, saved = self._sites, self._checkpoints
        host, store_port, port = self._actors[0].listen(sites).result()
        machines = [site.machine for site in sites]
        for index, machine in enumerate(machines):
            local = index - machines.index(machine), machines.count(machine)
            place = Place(index, len(sites), *local, host, port, number)
            self._open[self._actors[index].join(place, sites, store_port)] = index
        unreached = self._probe(self._wait_for_all())
        shared = None if saved.shared is None else self._client.put(saved.shared)
        for index, actor in enumerate(self._actors):
            self._open[actor.load(job, shared, saved.own[index] if saved.own else None)] = index
        self._wait_for_all()
        name = f"isthmus.gang/{uuid.uuid4().hex}"
        self._listener = Listener(name, self._hear_nearby)
        self._open.update({actor.connect(name): index for index, actor in enumerate(self._actors)})
        # All or none, because `run` would not see a call that a thread of the listener has made.
        self._are_all_nearby = all(self._wait_for_all())
        # Only now, because a rank that has died cannot be reached either.
        if unreached:
            _log.warning("the ranks of a gang cannot connect to each other: %s", unreached[min(unreached)])

    def _probe(self, addresses: list[Address | None]) -> dict[int, str]:
        """Try each rank from each other machine. Libraries would wait at a firewall for half an hour."""
        # A rank has no address if all are on one machine.
        known = {index: address for index, address in enumerate(addresses) if address}
        for machine, index in {self._sites[index].machine: index for index in known}.items():
            others = {one: known[one] for one in known if self._sites[one].machine != machine}
            self._open[self._actors[index].probe(others)] = index
        unreached: dict[int, str] = dict(filter(None, self._wait_for_all()))
        if unreached:
            self._open.update({self._actors[index].learn(unreached): index for index in known})
            self._wait_for_all()
        return unreached

    def _wait_for_all(self) -> list[Any]:
        for call in isthmus.wait(self._open, return_when=isthmus.FIRST_EXCEPTION).done:
            call.result()
        results = [call.result() for call in self._open]
        self._open.clear()
        return results

    def run(self, options: Mapping[str, Any]) -> list[Any] | None:
        """The results by rank; None if there are `failures`."""
        for index, actor in enumerate(self._actors):
            self._runs.append(actor.run.options(**options)(are_all_nearby=self._are_all_nearby))
            self._open[self._runs[index]] = index
            self._open[actor.request()] = index
        while len(self._results) < len(self._actors):
            done = isthmus.wait(self._open, return_when=isthmus.FIRST_COMPLETED).done
            with self._lock:
                for call in done:
                    self._take(call, self._open.pop(call))
                if self.failures:
                    return None
                self._end_meeting()
        return [self._results[index] for index in range(len(self._actors))]

    def _take(self, call: Future[Any], index: int) -> None:
        show_output(call)
        error = call.exception()
        try:
            value = call.result() if error is None else None
        except isthmus.ValueLost as lost:
            error = lost
        if error is not None:
            # A timeout ends the process, and with it the call for requests, but only the run says why.
            if call is self._runs[index] or not (index in self._results or index in self.failures):
                self.failures[index] = error
        elif call is self._runs[index]:
            self._results[index] = value
        elif value is not None:
            self._hear(index, *value)

    def _hear_nearby(self, request: tuple[int, Verb, bytes], reply: Reply) -> None:
        with self._lock:
            # After a failure, the checkpoints belong to the next attempt.
            if not self.failures:
                self._replies[request[0]] = reply
                self._hear(*request)
                self._end_meeting()

    def _hear(self, index: int, verb: Verb, data: bytes) -> None:
        if verb == "save":
            self._save(index, data)
        else:
            self._meeting[index] = verb, data

    def _answer(self, index: int, answer: object) -> None:
        if self._are_all_nearby:
            self._replies[index](answer)
        else:
            self._open[self._actors[index].request(answer)] = index

    def _save(self, index: int, data: bytes) -> None:
        if self._saver not in (None, index):
            words = (
                f"ranks {self._saver} and {index} have both called rank.save, but all ranks load the same "
                "state: call it under `if rank.index == 0`, or call rank.save_own on all ranks"
            )
            self._answer(index, RuntimeError(words))
        else:
            self._saver, self._checkpoints.shared = index, data
            self._answer(index, None)

    def _end_meeting(self) -> None:
        """Answer the ranks that wait, if all are there or never will be."""
        meeting = self._meeting
        verbs = {verb: index for index, (verb, _) in meeting.items()}
        answer: object = None
        if len(verbs) > 1 or (verbs and self._results):
            doings = [f"rank {index} is in rank.{verb}" for verb, index in verbs.items()]
            doings += [f"rank {min(self._results)} has returned"] if self._results else []
            answer = RuntimeError(f"{' and '.join(doings)}: all ranks must make the same collective calls")
        elif len(meeting) < len(self._actors):
            return
        elif "save_own" in verbs:
            self._checkpoints.own = [meeting[index][1] for index in sorted(meeting)]
        elif "exchange" in verbs:
            values = [meeting[index][1] for index in sorted(meeting)]
            answer = values if self._are_all_nearby else self._client.put(values)
        for index in meeting:
            self._answer(index, answer)
        meeting.clear()

    def await_cause(self) -> None:
        """Give the other ranks a moment to fail too."""
        for call in isthmus.wait(self._runs, limits.CAUSE_SECONDS).done:
            if not call.cancelled() and (error := call.exception()) is not None:
                self.failures[self._runs.index(call)] = error

    def cause(self) -> tuple[int, BaseException]:
        """A lost rank, because its peers then raise errors of their connections; otherwise the first."""
        return min(self.failures.items(), key=lambda failure: not isinstance(failure[1], LOSSES))

    def returned(self) -> list[int]:
        """The ranks that have a result."""
        return sorted(self._results)

    def stop(self) -> None:
        """End all ranks. Their processes are not used again, whatever a library has left in them."""
        have_finished = len(self._results) == len(self._actors)
        try:
            dismiss(self._client, self._actors, self._open, have_finished=have_finished)
        finally:
            if self._listener is not None:
                self._listener.close()
