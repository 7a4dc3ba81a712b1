"""Converts calls to records: the client's part of `submit`."""

from __future__ import annotations

import copy
import pickle
import sys
from collections.abc import Callable, Sequence
from concurrent.futures import CancelledError
from functools import partial
from typing import TYPE_CHECKING, Any, Final, Literal, TypeVar

from isthmus_bridge.base.client_features import hooks
from isthmus_bridge.pickles.large_bytes import OUT_OF_BAND_BYTES_MIN, with_out_of_band

from .._base import import_guard as _import_guard
from .._base import limits
from .._base.folder import move_from, refuse_move, working_directory
from .._base.interrupts import raise_if_from_handler
from .._protocol import client_records, transfer_records, wire
from .._protocol.client_records import SUBMIT_BYTES
from .._session.future_internals import set_limits
from .._session.link.option_sets import OptionSet, option_set
from .._session.task_table import set_label
from .._session.threads.engine import Engine
from .._session.threads.subtasks import running_attempt
from .._transport import memory, segments
from .._values.pickling.changed_classes import ChangedClasses
from .._values.pickling.diagnosis import is_out_of_stack, not_serializable, too_large_part
from .._values.pickling.handles import HandleError
from .._values.pickling.packing import (
    PROTOCOL,
    WithoutClasses,
    class_listeners,
    has_script_class,
    pack,
    pack_futures,
    registered,
    too_large,
    with_context,
)
from ..errors import LimitExceeded
from ..future import Future, failed, sized
from ..options import SwiftFunction, TaskOptions
from .definitions import Definitions, named
from .held_calls import EncodedCall, HeldCalls, HeldFuture
from .swift_calls import submit_swift
from .task import TaskFunction

if TYPE_CHECKING:
    from isthmus_bridge.runtime.moved_folder import Move

    from .._session.direct.calls import ActorCalls

T = TypeVar("T")

_dumps = pickle.dumps
#: Arguments of these types contain nothing that `pack` has to look for.
_PLAIN: Final = frozenset({type(None), bool, int, float, complex, str})
#: Contains "ps1" in interactive sessions; see `_interrupts.is_interactive`.
_system: Final = vars(sys)
_DEPENDENCIES_MAX: Final = limits.DEPENDENCIES_PER_TASK_MAX
#: Makes the `CachedCalls` of a submitter. A higher layer adds it, because they use services.
makes_cached_calls: Final[list[Callable[[Submitter], Any]]] = []


class StaleNumber(Exception):
    """The number of a function was released before a call could use it."""


class Submitter:
    """Converts calls to tasks of one session. Whatever has it reaches the rest through `engine`."""

    __slots__ = (
        "_actors", "_by_name", "_cached", "_classes", "_known", "_ledger", "_merged", "_number", "_outbox",
        "_outbox_lock", "_registered", "_running", "_snapshot", "_table", "definitions", "engine",
        "held", "initializer",
    )  # fmt: skip

    def __init__(self, engine: Engine) -> None:
        self.engine = engine
        self._ledger = engine.ledger
        self._outbox = engine.outbox
        self._outbox_lock = engine.ledger.outbox_lock
        self._table = engine.table
        self._snapshot = segments.snapshot if engine.is_local else memory.snapshot
        self._by_name = engine.outbox.by_name
        self._running = running_attempt()
        self._merged: dict[tuple[TaskFunction[..., Any], OptionSet], tuple[OptionSet, Any, Any]] = {}
        self.definitions = Definitions(engine, self.refusal)
        #: The first lookup of `FunctionCache.find`, without the cost of a Python call.
        self._known = self.definitions.values.known.get
        self._number = self.definitions.number
        #: The modules whose functions are sent by value, as of the time when the functions were defined.
        self._registered = frozenset(registered)
        self._cached: Any = None
        self._classes = class_listeners[id(engine)] = ChangedClasses()
        self._actors: ActorCalls | None = None
        self.held = HeldCalls(engine)
        #: The Python initializer of the session, with its arguments.
        self.initializer: tuple[Any, ...] = ()

    def cached(self) -> Any:
        """The object that submits calls with the option `cache`; see `_client.cached_tasks.calls`."""
        if self._cached is None:
            self._cached = makes_cached_calls[0](self)
        return self._cached

    def actor_calls(self) -> ActorCalls:
        """The object that submits small calls of actors."""
        from .._session.direct.calls import ActorCalls

        made = ActorCalls(self.engine, self.check)
        with self._outbox_lock:
            if self._actors is None:
                self._actors, self._ledger.direct = made, made.answers
        return self._actors

    def submit(  # noqa: PLR0912 - each further call would add 1 % to the cost of an empty task
        self, function: Callable[..., T], args: tuple[Any, ...], kwargs: dict[str, Any], options: OptionSet
    ) -> Future[T]:
        """Convert a call to a task."""
        if self._registered != registered:
            self._registered = self.definitions.look_again()
        try:
            number = self._by_name.get(function)
        except TypeError:
            number, options = 0, named(function, options)
        if number is None:
            known = self._known(id(function))
            if known is not None and (ready := known.options.get(options)) and known.watch.holds(function):
                number, options = known.number, ready
            elif isinstance(function, SwiftFunction):
                return submit_swift(self, function, args, kwargs, options)
            else:
                number, options = self._number(function, options)
        try:
            try:
                packed = self._pack(number, function, args, kwargs, options)
            except Exception as error:
                return self._not_submitted(error, function, args, kwargs, options)
            data, buffers, dependencies = packed
            if type(packed) is WithoutClasses:
                number = packed.definition.number
                options = self.definitions.listed(packed.definition, function, options)
            if (
                buffers or len(data) >= limits.INLINE_BYTES_MAX or self._running is not None or hooks
                or (dependencies and (min(dependencies) <= 0 or len(dependencies) > _DEPENDENCIES_MAX))
                or (options.callee and options.callee in self.held.by_actor)
            ):  # fmt: skip
                payload = wire.Payload(wire.PICKLE, data, buffers)
                return self.add(number, options, wire.KIND_PYTHON, payload, list(dependencies))
            if options.callee:
                calls = self._actors or self.actor_calls()
                return calls.submit(number, options, wire.KIND_PYTHON, wire.PICKLE, data, dependencies)
            # No event tells of `chdir`, and one look for each frame would miss a change between its tasks.
            if (start := self.engine.start_folder) and working_directory() != start:
                payload = wire.Payload(wire.PICKLE, data, buffers)
                return self.add(number, options, wire.KIND_PYTHON, payload, list(dependencies))
            # Most tasks are small, and need none of the checks and copies of `add`.
            ledger, size = self._ledger, SUBMIT_BYTES + len(data)
            kept: Any = "detached" if ledger.detached else data
            if dependencies:
                size += 8 * len(dependencies)
                if self._classes.sent and self._classes.has_changed():
                    payload = wire.Payload(wire.PICKLE, data, buffers)
                    return self.add(number, options, wire.KIND_PYTHON, payload, list(dependencies))
                find = ledger.kept.inputs.get
                is_chain = len(dependencies) == 1
                kept = (kept, find(dependencies[0])) if is_chain else (kept, *map(find, dependencies))
            credit = ledger.credit
            if (
                ledger.sequence >= credit.granted_tasks
                or credit.bytes_submitted + size > credit.granted_bytes
            ) and not credit.allows(size, ledger.sequence):
                self.engine.wait_for_credit(size)
            inline = wire.inline_payload(wire.PICKLE, data)
            return self._append(number, options, wire.KIND_PYTHON, inline, dependencies, size, kept)
        except (StaleNumber, LimitExceeded) as error:
            return self._not_submitted(error, function, args, kwargs, options)
        except BaseException as error:
            self.engine.cancelling.submit_interrupted(None, error)
            raise

    def _pack(
        self,
        number: int,
        function: Callable[..., Any],
        args: tuple[Any, ...],
        kwargs: dict[str, Any],
        options: OptionSet,
    ) -> tuple[Any, Sequence[wire.Bytes], Sequence[int]]:
        """The pickle of a call, its buffers and its dependencies. It includes a function without a number."""
        is_plain = are_futures = number != 0 and not kwargs
        sent = args
        for argument in args:
            if type(argument) is not Future:
                are_futures = False
            if type(argument) not in _PLAIN:
                if type(argument) is not bytes:
                    is_plain = False
                elif len(argument) >= OUT_OF_BAND_BYTES_MIN:
                    is_plain, sent = False, with_out_of_band(args)
        if is_plain:
            return _dumps((args, kwargs), PROTOCOL), (), ()
        if are_futures:
            return pack_futures(self.engine, args)
        if not number:
            return pack(self.engine, (function, sent, kwargs), self._snapshot)
        define = partial(self.definitions.with_classes, number, function, options)
        return pack(
            self.engine, (sent, kwargs), self._snapshot, is_of_script=has_script_class(args), define=define
        )

    def _not_submitted(
        self,
        error: Exception,
        function: Callable[..., Any],
        args: tuple[Any, ...],
        kwargs: dict[str, Any],
        options: OptionSet,
    ) -> Future[Any]:
        """Handle a call that could not be submitted at the first try."""
        raise_if_from_handler(error)
        # After a stale number, another thread has found that the function changed, so the call contains it.
        if isinstance(error, (StaleNumber, HandleError)):
            from .ties.values import submit_tied

            return submit_tied(self, (function, args, kwargs), options)
        if isinstance(error, LimitExceeded):
            most = too_large_part(self.engine, function, args, kwargs) if error.size else ""
            raise LimitExceeded(f"{error}{most}", error.size) from None
        if is_out_of_stack(error):
            raise RecursionError("maximum recursion depth exceeded while a call was submitted") from error
        return self.failed(not_serializable(self.engine, error, function, args, kwargs))

    def check(self, number: int, late: bool = False) -> None:
        """Raise an exception if the task cannot be submitted. The caller holds the outbox's lock."""
        ledger = self._ledger
        if ledger.refusal is not None and (ledger.has_failed or not late):
            raise self.refusal()
        if number not in self._outbox.defined:
            raise StaleNumber

    def add(  # noqa: PLR0912 - as in `submit`
        self,
        number: int,
        options: OptionSet,
        kind: int,
        arguments: wire.Payload,
        dependencies: list[int],
        late: bool = False,
        flags: int = 0,
        queued: Future[Any] | None = None,
        move: Move | Literal["now"] | None = "now",
    ) -> Future[Any]:
        """Submit a task in its general form: with attachments, dependencies, or for a Swift executor.

        `late` means that it belongs to a call that was made before the shutdown. For `queued`, see
        `ActorCalls.submit`. With a placeholder among its dependencies, the call is held; see `held_calls`.
        `move` is what `move_from` has returned when the program made the call.
        """
        if self._running is not None:
            _import_guard.check("submits tasks")
        if kind == wire.KIND_PYTHON and not flags and queued is None and not options.callee:
            role = options.given.role
            if dependencies and self._classes.sent and not (role and role.is_frozen):
                arguments = self._classes.with_changed(self.engine, arguments)
            arguments = self._in_folder(arguments, options.given, move)
        if hooks and not flags and kind != wire.KIND_COMMAND and queued is None:
            codec, plain, buffers = arguments
            arguments = wire.Payload(codec, with_context(codec, plain, options.given.name), buffers)
        count = len(arguments.data) + sum(map(len, arguments.buffers))
        size = _credit_for(count, len(dependencies))
        if 0 in dependencies:
            return self.failed(CancelledError("a future among its arguments was cancelled"), late)
        if queued is None and (min(dependencies, default=0) < 0 or options.callee in self.held.by_actor):
            return self.held.hold(
                self, EncodedCall(number, options, kind, arguments, dependencies, size), late
            )
        if options.callee and count < limits.INLINE_BYTES_MAX and not (arguments.buffers or dependencies):
            calls = self._actors or self.actor_calls()
            return calls.submit(number, options, kind, arguments.codec, bytes(arguments.data), None, queued)
        ledger = self._ledger
        try:
            if not ledger.credit.allows(size, ledger.sequence):
                self.engine.wait_for_credit(size, late)
            data = self._snapshot(arguments.data)
            upload = (data, *arguments.buffers) if count > ledger.uploads.above else ()
            # A late task is a part of `map`, whose futures the program never gets.
            if options.callee or late or ledger.detached or kind != wire.KIND_PYTHON or flags:
                kept = "actor" if options.callee else "internal"
            else:
                kept = ledger.kept.call(data, arguments.buffers, dependencies)
            attachments: list[wire.Bytes]
            if upload:
                flags |= wire.IS_UPLOADED
                payload, attachments = transfer_records.announcement(arguments.codec, upload), []
            else:
                payload, attachments = wire.payload(arguments.codec, data, arguments.buffers)
        except BaseException as error:
            if queued is None:
                self.engine.cancelling.submit_interrupted(None, error)
            raise
        return self._append(
            number, options, kind, payload, dependencies, size, kept,
            attachments=attachments, upload=upload, flags=flags, late=late, queued=queued,
        )  # fmt: skip

    def _in_folder(
        self, arguments: wire.Payload, options: TaskOptions, move: Move | Literal["now"] | None
    ) -> wire.Payload:
        """The arguments of a Python task that runs in the program's current folder."""
        found = move_from(self.engine.start_folder) if isinstance(move, str) else move
        if found is None or arguments.codec != wire.PICKLE:
            return arguments
        if options.role is None and options.is_concurrent:
            refuse_move(found, "a task with concurrency, which shares its process,")
        return wire.Payload(wire.PICKLE, found.before(arguments.data), arguments.buffers)

    def add_held(self, encoded: EncodedCall, future: HeldFuture[Any]) -> None:
        """See `held_calls.TaskMaker`."""
        number, options, kind, (codec, data, buffers), dependencies, size = encoded
        ledger = self._ledger
        buffers = [self._snapshot(buffer) for buffer in buffers]
        self.engine.wait_for_credit(size, late=True)
        if kind == wire.KIND_PYTHON and not options.callee:
            future.keep_for_replay(
                ledger.kept.functions[number], ledger.kept.call(data, buffers, dependencies)
            )
        self.add(number, options, kind, wire.Payload(codec, data, buffers), dependencies, True, 0, future)

    def _append(  # noqa: PLR0912 - as in `submit`
        self, number: int, options: OptionSet, kind: int, payload: bytes, dependencies: Sequence[int],
        size: int, kept: Any, attachments: Sequence[wire.Bytes] = (), upload: Sequence[wire.Bytes] = (),
        flags: int = 0, late: bool = False, queued: Future[Any] | None = None,
    ) -> Future[Any]:  # fmt: skip
        """Give a task its sequence number and its future, and put its record into the outbox.

        The caller has waited for `size` bytes of credit. The future holds `kept` for a replay.
        """
        engine, ledger, outbox = self.engine, self._ledger, self._outbox
        future: Future[Any] | None = None
        try:
            if "ps1" in _system:
                ledger.cells.note(ledger.sequence)
            with self._outbox_lock:
                if ledger.refusal is not None or number not in outbox.defined:
                    self.check(number, late)
                function = ledger.kept.functions[number]
                future = Future(engine, size, function, kept) if queued is None else sized(queued, size)
                parent = None if engine.blocked is None else engine.blocked.subtasks.parent()
                while not future.sequence:
                    sequence = ledger.sequence + 1
                    chosen = outbox.option_numbers.get(options.encoded)
                    if chosen is None:
                        chosen = outbox.define_options(options)
                    if ledger.labels_tasks:
                        set_label(future, number, options.given)
                    if options.callee and self._actors:
                        self._actors.note(options.callee)
                    record = client_records.submit(
                        sequence, number, chosen, kind, payload, dependencies, parent, len(attachments), flags
                    )
                    length = len(record)
                    # The lock does not keep a signal handler out. If one has taken this number, the loop
                    # tries the next. The block has no calls, so none runs within it; see `interrupts`.
                    if ledger.sequence < sequence:
                        is_first = not outbox.tasks
                        future.sequence = ledger.sequence = sequence
                        self._table[sequence] = future
                        outbox.records += (record,)
                        outbox.size += length
                        outbox.tasks += 1
                        outbox.task_bytes += size
                        ledger.credit.bytes_submitted += size
                        if attachments:
                            outbox.attachments += attachments
                        elif upload:
                            ledger.uploads[sequence] = upload
                        elif flags == wire.IS_ATTACHED:
                            ledger.attached |= {sequence}
                if attachments or outbox.size >= limits.FRAME_BYTES:
                    outbox.close_frame()
            if is_first or not 0 < outbox.size < limits.FRAME_BYTES:
                engine.send_gathered(is_first)
        except BaseException as error:
            if queued is None:
                engine.cancelling.submit_interrupted(future, error)
            raise
        return future

    def keep(self, data: wire.Bytes) -> wire.Bytes:
        """A copy of a large buffer, in the memory from which it is sent."""
        return self._snapshot(data)

    def submit_listing(
        self, function: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any], options: OptionSet
    ) -> Future[Any]:
        """Submit a call of a Dask graph.

        If its value is an iterator, the value is sent as a list of its items.
        """
        if isinstance(function, SwiftFunction):
            return self.submit(function, args, kwargs, options)
        return self.submit(self.definitions.listing(function), args, kwargs, named(function, options))

    def submit_task(
        self,
        function: TaskFunction[..., T],
        args: tuple[Any, ...],
        kwargs: dict[str, Any],
        options: OptionSet,
    ) -> Future[T]:
        """Submit a call of a function with options of its own. `options` has precedence over these."""
        key = function.decorated(), options
        merged = self._merged.get(key)
        if merged is None:
            if len(self._merged) >= limits.MERGED_OPTIONS_MAX:
                self._merged.clear()
            both = function.merged_options(options.given)
            both.check_retries()
            cached = self.cached() if both.uses_cache() else None
            merged = self._merged[key] = option_set(both), both.time_limits, cached
        number, time_limits, cached = merged
        future: Future[T] = (cached or self).submit(function.importable(), args, kwargs, number)
        set_limits(future, time_limits)
        return future

    def options(self, options: TaskOptions) -> OptionSet:
        """The options in the form that the other methods take."""
        return option_set(options)

    def failed(self, error: BaseException, late: bool = False) -> Future[Any]:
        """A failed future, for a call that could not be submitted."""
        if self._ledger.refusal is not None and not late:
            raise self.refusal()
        return failed(self.engine, error)

    def refusal(self) -> BaseException:
        """The reason why nothing can be submitted.

        Each call returns a new exception with its own traceback.
        """
        refusal = self._ledger.refusal
        assert refusal is not None
        return copy.copy(refusal).with_traceback(None)


def _credit_for(count: int, dependencies: int) -> int:
    """The bytes that are counted for a task with `count` bytes of arguments. Raises `LimitExceeded`."""
    size = count + SUBMIT_BYTES + 8 * dependencies
    if size > limits.PAYLOAD_BYTES_MAX:
        raise LimitExceeded(too_large(size), size)
    if dependencies > _DEPENDENCIES_MAX:
        raise LimitExceeded(
            f"{dependencies} futures among the arguments of one task, more than "
            f"dependencies_per_task_max ({_DEPENDENCIES_MAX})"
        )
    return min(size, limits.COUNTED_PAYLOAD_BYTES_MAX)
