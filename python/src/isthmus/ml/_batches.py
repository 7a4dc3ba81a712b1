"""Batch inference: a model is built once in each of some actors, which share the batches.

An actor gets batches only once its model is built. Unlike in an `ActorPool`, one that is lost is replaced,
and its batch goes to any other. Short batches share a task, whose cost would be a large part of their time.
"""

from __future__ import annotations

import inspect
import itertools
import pickle
import sys
import time
from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final

import isthmus
from isthmus.options import TaskOptions

from ._capacity import capacity
from ._crews import LOSSES, check_count, dismiss, raise_if_refused
from ._views import known_slots

if TYPE_CHECKING:
    from isthmus import Actor, Client, Future, TaskView

#: One batch runs and one waits behind it, which hides the way there and back.
BATCHES_PER_ACTOR: Final = 2
#: The batches per actor that are read and not yet yielded. So many let the others go on past a slow one.
READ_AHEAD_PER_ACTOR: Final = 8
#: A batch or a constructor that has lost its process more often than this is probably the cause.
LOSSES_MAX: Final = 3
#: Each actor is a process, and takes some of the client's sets of options.
ACTORS_MAX: Final = 1_024
#: A smaller array travels with its call, which saves a task. Larger ones are put into shared memory instead.
CARRIED_BYTES_MAX: Final = 1 << 20
#: Short batches share a task of about this length. A task costs all processes together about a millisecond.
GROUP_SECONDS: Final = 0.025
GROUP_BATCHES_MAX: Final = 8
#: The groups per actor that are read ahead, if they have more batches than the usual number.
READ_AHEAD_GROUPS: Final = 4
#: A group ends once its results have this size, so that they still come with the outcome.
GROUP_RESULT_BYTES: Final = 768 << 10


def map_batches(
    model: Callable[..., Any],
    items: Iterable[Any],
    /,
    *,
    batch_size: int | None = None,
    args: Sequence[Any] = (),
    kwargs: Mapping[str, Any] | None = None,
    method: str = "__call__",
    actors: int | None = None,
    client: Client | TaskView | None = None,
) -> Generator[Any]:
    """Apply a model to batches of items on several actors, and yield the results in order.

    Each actor builds `model(*args, **kwargs)` once. The actors start when the first result is requested, and
    end with the iterator.

    If the model or the input raises an exception, the iterator yields the earlier results and then raises it.
    If an actor is lost, its items are processed again, up to three times. The input is read in the thread
    that requests results, so a blocking input also delays finished results.

    Args:
        model: a class, or a function that returns the model.
        items: the input, which may be endless. It is read a limited way ahead of the results.
        batch_size: the number of items per call. Arrays, tensors, data frames and Arrow tables are sliced,
            and other items are gathered in lists. By default, each item is passed to the model as it is.
        args: the arguments of `model`. They are sent once, and may be futures.
        kwargs: the keyword arguments of `model`.
        method: the method to call with each batch of items. By default, the model itself is called.
        actors: the maximum number of actors. Default: one per slot, or one per worker if the slots are not
            known. The work does not wait for actors that get no resources.
        client: a client, or a view with options such as `resources`. Default: the current client.
    """
    if isinstance(args, (str, bytes)) or not isinstance(args, Sequence):
        raise TypeError(f"args is a tuple of arguments for the model, such as args=(path,), not {args!r}")
    if not isinstance(method, str):
        raise TypeError(f"method is the name of a method of the model, not {method!r}")
    if actors is not None:
        check_count("actors", actors, 1, ACTORS_MAX)
    recipe = (model, tuple(args), dict(kwargs or {}))
    _check_recipe(*recipe)
    batches = _batches_of(items, batch_size)
    return _Inference(isthmus.choose_client(client), method).results(recipe, batches, actors)


def _check_recipe(model: Any, args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
    advice = "give a class, or a function that returns the model, such as `lambda: fitted.predict`"
    if not callable(model) or isinstance(model, isthmus.SwiftFunction):
        raise TypeError(f"map_batches cannot build a model from {model!r}: {advice}")
    try:
        signature = inspect.signature(model)
    except (TypeError, ValueError):
        return
    try:
        signature.bind(*args, **kwargs)
    except TypeError as error:
        raise TypeError(f"map_batches calls {model!r} with args and kwargs ({error}): {advice}") from None


def _batches_of(items: Any, size: int | None) -> Iterator[Any]:
    if isinstance(items, (str, bytes, Mapping)):
        raise TypeError(f"the input is a list or another iterable of items, not one {type(items).__name__}")
    is_table = bool(getattr(items, "shape", None)) or hasattr(items, "to_pylist")
    if size is None:
        if is_table:
            raise TypeError(f"say how many rows of the {type(items).__name__} make a batch: batch_size=N")
        return iter(items)
    check_count("batch_size", size, 1)
    if not is_table:
        return _lists(iter(items), size)
    rows, count = getattr(items, "iloc", items), items.shape[0] if hasattr(items, "shape") else len(items)
    return (_compact(rows[start : start + size]) for start in range(0, count, size))


def _compact(rows: Any) -> Any:
    """A slice of a tensor would be pickled with all of its storage."""
    return rows.clone() if hasattr(rows, "untyped_storage") else rows


def _is_small_array(batch: Any) -> bool:
    """Whether it is a small NumPy array whose copy is like it in all ways, and shares nothing with it."""
    return (
        type(batch) is getattr(sys.modules.get("numpy"), "ndarray", None)
        and batch.nbytes < CARRIED_BYTES_MAX
        and batch.dtype.kind in "biufc"
        and batch.dtype.metadata is None
        and batch.flags.carray
    )


def _lists(items: Iterator[Any], size: int) -> Iterator[list[Any]]:
    while True:
        batch: list[Any] = []
        try:
            batch.extend(itertools.islice(items, size))
        except Exception:
            if batch:
                yield batch
            raise
        if not batch:
            return
        yield batch


class BatchModel:
    """The actor. Keywords of the user's constructor cannot collide with the settings of actors here."""

    def __init__(self, recipe: tuple[Any, ...], method: str) -> None:
        build, args, kwargs = recipe
        model = build(*args, **kwargs)
        if not callable(getattr(model, method, None)):
            raise TypeError(
                f"the model, a {type(model).__name__}, has no method {method}: name the one that takes a "
                'batch, as in method="predict"'
            )
        self._apply = getattr(model, method)
        self._failures: deque[Exception] = deque()

    def ready(self) -> None:
        """Ends when the model is built."""

    def apply(self, batch: Any) -> Any:
        """The result for one batch."""
        return self._apply(batch)

    def apply_group(self, batches: list[Any]) -> tuple[list[Any], bool]:
        """The results for as many batches as make sense, and whether the next one has failed."""
        results: list[Any] = []
        end, size = time.monotonic() + 2 * GROUP_SECONDS, 0
        for batch in batches:
            try:
                results.append(self._apply(batch))
            except Exception as error:
                self._failures.append(error)
                return results, True
            if len(results) == len(batches) or time.monotonic() > end:
                break
            # The model may reuse the buffer of its result.
            try:
                data = pickle.dumps(results[-1], 5)
                size += len(data)
                if size >= GROUP_RESULT_BYTES:
                    break
                results[-1] = pickle.loads(data)
            except Exception:
                # Only the executor's own pickler may be able to encode it.
                break
        return results, False

    def fail(self) -> None:
        """Raise the oldest exception of a group, so that it arrives like that of any task."""
        raise self._failures.popleft()


@dataclass(eq=False)
class _Batch:
    #: A future or a copy, which is kept until its result is here.
    value: Any
    call: Future[Any] | None = None
    #: Its result, if that came with a group.
    results: list[Any] = field(default_factory=list)
    #: Whether it has to be a task of its own, because a group with it has failed as a whole.
    is_alone: bool = False
    #: Whether the call has ended for good.
    is_done: bool = False
    losses: int = 0


@dataclass(eq=False)
class _Member:
    actor: Actor
    #: None once the model is built.
    building: Future[None] | None
    batches: deque[tuple[list[_Batch], Future[Any]]] = field(default_factory=deque)


def _may_join(batch: _Batch) -> bool:
    """A batch that still waits for a future, or has none that is good, must not hold up others."""
    value = batch.value
    is_here = not isinstance(value, isthmus.Future) or (value.done() and not value.has_failed())
    return is_here and not batch.is_alone and not batch.losses


class _Inference:
    """One call of `map_batches`."""

    def __init__(self, view: Client | TaskView, method: str) -> None:
        self._view, self._method = view, method
        self._client = view.client
        #: Only actors read a batch. Otherwise the outcome of its `put` would bring it back.
        self._put = isthmus.TaskView(self._client, TaskOptions(quiet=True)).put
        self._members: list[_Member] = []
        #: The batches that are read and not yet yielded, and those of them that no actor has.
        self._pending: deque[_Batch] = deque()
        self._unsent: deque[_Batch] = deque()
        self._failed_starts = 0
        #: How many batches share a task.
        self._group = 1
        # These options concern each batch.
        options = getattr(view, "_task_options", TaskOptions())
        self._may_group = not (options.time_limits or options.retries or options.result or options.replicas)

    def results(self, recipe: tuple[Any, ...], batches: Iterator[Any], most: int | None) -> Generator[Any]:
        most = most or min(self._default_size(), ACTORS_MAX)
        sent, pending = self._client.put_argument(recipe), self._pending
        read, has_more, failure = 0, True, None
        try:
            while pending or has_more:
                self._collect()
                # A short input needs few actors.
                while pending and len(self._members) < min(most, read):
                    self._add_member(sent)
                self._send()
                if pending and pending[0].is_done:
                    yield from self._take_first()
                elif has_more and len(pending) < most * max(
                    READ_AHEAD_PER_ACTOR, READ_AHEAD_GROUPS * self._group
                ):
                    try:
                        pending.append(_Batch(self._keep(next(batches))))
                    except Exception as error:
                        # It is raised after the earlier results.
                        has_more, failure = False, None if isinstance(error, StopIteration) else error
                    else:
                        self._unsent.append(pending[-1])
                        read += 1
                else:
                    isthmus.wait(self._awaited(), return_when=isthmus.FIRST_COMPLETED)
        finally:
            calls = [call for member in self._members for _, call in member.batches]
            dismiss(self._client, [member.actor for member in self._members], calls)
        if failure is not None:
            raise failure

    def _keep(self, batch: Any) -> Any:
        """The batch as it is now, because the input may reuse its buffer."""
        # Over a network, `put` lets a batch travel while the actors are still busy.
        if _is_small_array(batch) and self._client.address.startswith("ipc://"):
            return batch.copy()
        return self._put(batch)

    def _default_size(self) -> int:
        slots = known_slots(self._view) or capacity(self._client)
        # One of the stores is the scheduler's own.
        return slots or max(1, len(self._client.memory()) - 1)

    def _add_member(self, recipe: Any) -> None:
        actor = self._view.actor(BatchModel, recipe, self._method, repeat_calls=True)
        self._members.append(_Member(actor, actor.ready.options(deadline=None, result=None)()))

    def _awaited(self) -> list[Future[Any]]:
        building = [member.building for member in self._members if member.building is not None]
        return building + [member.batches[0][1] for member in self._members if member.batches]

    def _send(self) -> None:
        while self._unsent:
            ready = (member for member in self._members if member.building is None)
            member = min(ready, key=lambda member: len(member.batches), default=None)
            if member is None or len(member.batches) >= BATCHES_PER_ACTOR:
                return
            joinable = itertools.takewhile(_may_join, itertools.islice(self._unsent, self._group))
            group = [self._unsent.popleft() for _ in range(max(1, len(list(joinable))))]
            if len(group) == 1:
                call = group[0].call = member.actor.apply(group[0].value)
            else:
                call = member.actor.apply_group([batch.value for batch in group])
            member.batches.append((group, call))

    def _collect(self) -> None:
        """Note the calls that have ended."""
        for member in list(self._members):
            if member.building is not None and member.building.done():
                self._note_start(member, member.building.exception())
            while member.batches and member.batches[0][1].done():
                group, call = member.batches.popleft()
                try:
                    error = call.exception()
                finally:
                    # In this order, the outcome is decoded once.
                    isthmus.show_output(call)
                if isinstance(error, LOSSES):
                    self._drop(member)
                if len(group) > 1:
                    self._take_group(member, group, call)
                elif isinstance(error, LOSSES):
                    self._repeat(group[0])
                else:
                    group[0].is_done = True
                    self._note_pace(call, 1)

    def _take_group(self, member: _Member, group: list[_Batch], call: Future[Any]) -> None:
        try:
            results, has_failed = call.result()
        except Exception:
            # Any of them may be the cause.
            results, has_failed = [], False
            for batch in group:
                batch.is_alone = True
        for batch, result in zip(group, results, strict=False):
            batch.results, batch.is_done = [result], True
        rest = group[len(results) :]
        if has_failed:
            failed = rest.pop(0)
            failed.call = member.actor.fail()
            member.batches.append(([failed], failed.call))
        elif results and rest:
            # An actor that stops early is likely to do that again.
            self._group = len(results)
        elif results:
            self._note_pace(call, len(results))
        self._unsent.extendleft(reversed(rest))

    def _note_pace(self, call: Future[Any], count: int) -> None:
        """A task has run so many batches. Groups grow gradually."""
        outcome = call.outcome
        if self._may_group and outcome is not None:
            fitting = int(count * GROUP_SECONDS / max(outcome.ran, 1e-6))
            self._group = max(1, min(fitting, 2 * self._group, GROUP_BATCHES_MAX))

    def _note_start(self, member: _Member, error: BaseException | None) -> None:
        member.building = None
        if error is None:
            self._failed_starts = 0
            return
        raise_if_refused(error, self._view)
        self._failed_starts += 1
        if not isinstance(error, LOSSES) or self._failed_starts > LOSSES_MAX * len(self._members):
            raise error
        self._drop(member)

    def _drop(self, member: _Member) -> None:
        """The batches that waited behind the running one are not to blame."""
        self._members.remove(member)
        dismiss(self._client, [member.actor], [call for _, call in member.batches])
        while member.batches:
            self._unsent.extendleft(reversed(member.batches.pop()[0]))

    def _repeat(self, batch: _Batch) -> None:
        batch.losses += 1
        batch.is_done = batch.losses > LOSSES_MAX
        if not batch.is_done:
            self._unsent.appendleft(batch)

    def _take_first(self) -> Iterator[Any]:
        batch = self._pending[0]
        if batch.results:
            yield self._pending.popleft().results[0]
            return
        assert batch.call is not None
        try:
            result = batch.call.result()
        except isthmus.ValueLost:
            # A large result stays with its worker until now.
            self._repeat(batch)
            if batch.is_done:
                raise
        else:
            self._pending.popleft()
            yield result
