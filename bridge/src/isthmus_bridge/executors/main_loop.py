"""The main loop of a Python executor: takes a task, calls its function, and returns the outcome.

Swift reads and writes the socket, manages the queue, measures times and truncates the output; see `_isthmus`.
`Executor.serve` runs for every task, so it uses as few operations as possible. Whatever a task does,
including `sys.exit`, ends only the task and not the loop.
"""

from __future__ import annotations

import functools
import pickle
import signal
import sys
from types import CoroutineType
from typing import TYPE_CHECKING, Any, NoReturn
from weakref import ProxyTypes

import _isthmus
from isthmus_bridge import cancellation
from isthmus_bridge.base.limits import INLINE_BYTES_MAX
from isthmus_bridge.executors import devices, start, state
from isthmus_bridge.executors.call_loading import load_again, load_call
from isthmus_bridge.executors.work import (
    ACTOR_HOST,
    ASYNCIO,
    CALL,
    DEVICES,
    FORGET_FUNCTION,
    FORGET_SESSION,
    FUNCTION,
    HOST_ENDS,
    NO_MEMORY,
    PLAIN_CALL,
    REPLACED,
    SETUP,
    SHUTDOWN,
    SWIFT_FUNCTION,
    THREAD_HOST,
    Work,
)
from isthmus_bridge.pickles.namespaces import has_assigned, loading, sent_data
from isthmus_bridge.runtime import finalization, guests, imports, output, task_end
from isthmus_bridge.runtime.shipping.sessions import tenants
from isthmus_bridge.tasks import calls, endings, results
from isthmus_bridge.tasks.endings import OutcomeError
from isthmus_bridge.tasks.setup import Setups
from isthmus_bridge.values.neutral import Packed

if TYPE_CHECKING:
    from collections.abc import Sequence

    from isthmus_bridge.executors.hosting.hosts import Host

__all__ = ["CALL", "Executor", "main"]

_SMALL = frozenset({type(None), bool, int, float, str, bytes})
"""Types of simple results. Their pickles contain neither functions nor out-of-band buffers."""

_NEUTRAL_CALL = (calls.NEUTRAL, calls.NEUTRAL, 0, (), ())
"""The rest of a work item whose arguments and result are neutral, and that has no dependencies."""


class Executor:
    """Runs the tasks of an executor process on its main thread."""

    def __init__(self) -> None:
        self._functions = calls.Functions()
        self._setups = Setups(self._functions)
        self._log = output.LogCapture()
        self._state = state.Keeper()
        self._streams_work = True
        self._is_set_up = False
        self._host: Host | None = None
        #: The session that has made the actor of this process, if there is one.
        self._actor_of: int | None = None
        self._last_words = ""

    def run(self) -> None:
        """Run until this process is to end, which `_last_words` then tells the worker."""
        self._log.install()
        raised: BaseException | None = None
        while not self._last_words:
            try:
                if raised is None:
                    self.serve()
                    self._leave()
                error, raised = raised, None
                if isinstance(error, state.RestoreError):
                    self._request_replacement(error)
                self._fail(error)
                # Its traceback would keep the objects of the task for as long as this process lives.
                del error
            except BaseException as error:
                # The exception was raised between two operations of the loop or of this method: by a request
                # to stop, by a signal that a task sent to its own process, or by a trace function.
                raised = error

    def end(self) -> None:
        """Prepare the exit of the process, after `run`."""
        finalization.announce(self._last_words)
        if self._host is not None:
            self._host.end()

    def _leave(self, words: str = finalization.SHUTDOWN) -> NoReturn:
        self._last_words = words
        raise state.RestoreError(words)

    def _request_replacement(self, error: BaseException) -> NoReturn:
        """Ask the worker to replace this executor. Unless it ends in order, the worker kills it."""
        if str(error).startswith(finalization.ENDING):
            self._leave(str(error))
        _isthmus.failed(str(error))
        while True:
            signal.pause()

    def serve(self) -> None:  # noqa: PLR0912, PLR0915 - what runs for each task, in one piece
        """The main loop. It only raises exceptions that were caused by an interrupt."""
        next_work, send = _isthmus.next, _isthmus.value
        traced, profiled, history = sys.gettrace, sys.getprofile, imports.history
        loads, load_linked, dumps = pickle.loads, calls.load_linked, pickle.dumps
        loaded, broken, lines = self._functions.loaded, self._setups.broken, self._log.lines
        keeper, has_changed, unfinished = self._state, self._state.has_changed, task_end.actions
        broken_imports, has_context = cancellation.broken_imports, calls.may_have_context
        args: Any
        kwargs: Any
        value: Any
        call: Any
        work: Any
        payload: Any
        rest: Any
        while True:
            work = payload = rest = call = args = kwargs = value = None
            if sent_data and not self._undo_assignments() and not self._functions.start_over():
                self._leave(finalization.ENDING + "a task has assigned to a global")
            work = next_work()
            if work is None:
                return
            kind, session, function, payload, rest = work
            is_neutral = kind == CALL and rest == _NEUTRAL_CALL and not keeper.sessions and not broken
            if is_neutral and self._call_plain(session, function, payload):
                continue
            if kind != PLAIN_CALL or broken or keeper.sessions or has_context(payload):
                self.handle(kind, session, function, payload, rest)
                # An actor brings a keeper of its own.
                keeper, has_changed = self._state, self._state.has_changed
                continue
            try:
                try:
                    if function and (call := loaded.get((session, function))) is not None:
                        loading.session = session
                        args, kwargs = loads(payload) if rest is None else load_linked(payload, rest)
                    elif function:
                        call, args, kwargs = load_call(
                            self._functions, session, function, (calls.PICKLE, payload, ()), rest or ()
                        )
                    else:
                        loading.session = session
                        call, args, kwargs = loads(payload) if rest is None else load_linked(payload, rest)
                    loading.session = None
                    if loading.found:
                        self._functions.share()
                except (cancellation.TaskCancelled, KeyboardInterrupt):
                    raise
                except BaseException as error:
                    arguments = (calls.PICKLE, payload, ())
                    call, args, kwargs = load_again(
                        self._functions, error, session, function, arguments, rest or ()
                    )
                    del arguments
                if history.variables is not None:
                    keeper.keep_imports()
                value = call(*args, **kwargs)
                if traced() is not None or profiled() is not None:
                    keeper.restore_hooks()
                if type(value) in _SMALL and not unfinished and not broken_imports:
                    data = dumps(value, 5)
                    work = payload = rest = args = kwargs = value = None
                    try:
                        sys.stdout.flush()
                        sys.stderr.flush()
                    except Exception:
                        self._flush()
                    if len(data) < INLINE_BYTES_MAX and not lines and self._streams_work:
                        if send(data) or has_changed():
                            keeper.restore()
                        continue
                    self._end_with_pickled(data, call)
                    continue
                if type(value) not in ProxyTypes:
                    work = payload = rest = args = kwargs = None
                self._end_with_value(value, call, calls.PICKLE)
            except state.RestoreError:
                raise
            except BaseException as error:
                self._fail(error)

    def _undo_assignments(self) -> bool:
        """End what a task has assigned to globals and classes. False: its other changes must end too."""
        # An inner task shares them with the one that waits for it.
        if self._actor_of is not None or cancellation.inner or not has_assigned():
            return True
        # It needs cloudpickle, whose import takes time.
        from isthmus_bridge.pickles import assignments

        return assignments.undo()

    def _call_plain(self, session: int, function: int, payload: Any) -> bool:
        """Run a call of Swift in few steps. Returns false, with no effect, if it is not plain."""
        call, args = self._functions.loaded.get((session, function)), _isthmus.unpack_plain(payload)
        has_keywords = type(args) is dict and args.keys() == {"args", "kwargs"}
        if call is None or not (has_keywords or type(args) is list):
            return False
        try:
            if imports.history.variables is not None:
                self._state.keep_imports()
            value = call(*args["args"], **args["kwargs"]) if has_keywords else call(*args)
            is_packed = type(value) is Packed and len(value.data) < INLINE_BYTES_MAX
            data = value.data if is_packed else _isthmus.pack_plain(value)
            if data is None or task_end.actions or self._log.lines:
                self._end_with_value(value, call, calls.NEUTRAL)
                return True
            try:
                sys.stdout.flush()
                sys.stderr.flush()
            except Exception:
                self._flush()
            self._finish(endings.VALUE, endings.NO_REASON, "", (), data)
        except state.RestoreError:
            raise
        except BaseException as error:
            self._fail(error)
        return True

    def _set_up(self, session: int, function: int, arguments: Any) -> None:
        runner = self._setups.run(session, function, arguments)
        if runner != session:
            # This session takes over what the initializer has changed for that one.
            self._state.use(runner)

    def handle(self, kind: int, session: int, function: int, payload: Any, rest: Any) -> None:
        """Handle everything except plain calls, and all calls of sessions with a special state."""
        if kind in {PLAIN_CALL, CALL, SETUP, NO_MEMORY}:
            self._state.use(session)
        if kind in {PLAIN_CALL, CALL}:
            try:
                self._call(kind, session, function, payload, rest)
            except state.RestoreError:
                raise
            except BaseException as error:
                self._fail(error)
        elif kind == NO_MEMORY:
            self._fail(endings.no_memory(rest))
        elif kind == HOST_ENDS:
            self._end_host()
        elif kind in {FUNCTION, SWIFT_FUNCTION}:
            holder = self._functions if kind == FUNCTION else self._setups
            holder.define(session, function, (rest[0], payload, rest[1]))
        elif kind == SETUP and self._actor_of in {None, session}:
            # Other callers of an actor must not change its folder or its environment.
            self._set_up(session, function, (rest[0], payload, rest[1]))
            # Mark the initializer as done, so that it runs only once even if the following steps are
            # interrupted.
            self._is_set_up = True
            self._state.end_setup(session)
            # The output of an initializer does not belong to a particular task. It is added to that of the
            # next one.
            output.flush()
            self._is_set_up = False
        elif kind == FORGET_SESSION:
            self._functions.forget_session(session)
            self._setups.forget_session(session)
            self._state.forget_session(session)
        elif kind == FORGET_FUNCTION:
            self._functions.forget(session, function)
        elif kind == DEVICES:
            self._state.rebase(functools.partial(devices.use, payload.decode()))
        elif kind in {REPLACED, SHUTDOWN}:
            self._leave(finalization.after_shutdown(is_replaced=kind == REPLACED))

    def _call(self, kind: int, session: int, function: int, payload: Any, rest: Any) -> None:
        if kind == PLAIN_CALL:
            codec, result_codec, mode, buffers = calls.PICKLE, calls.PICKLE, 0, ()
            dependencies = rest or ()
        else:
            codec, result_codec, mode, buffers, dependencies = rest
        if session in self._setups.broken:
            self._finish(*endings.of_failed_setup(self._setups.broken[session]))
            if self._actor_of is None and self._setups.may_work_now(session):
                raise state.RestoreError(
                    "an initializer has failed here, and is tried again in a new process"
                )
            return
        if THREAD_HOST <= mode <= ACTOR_HOST:
            self._begin_host(mode, (kind, session, function, payload, rest))
            return
        if rest == _NEUTRAL_CALL and self._call_plain(session, function, payload):
            return
        arguments = (codec, payload, buffers)
        try:
            call, args, kwargs = load_call(self._functions, session, function, arguments, dependencies)
        except (cancellation.TaskCancelled, KeyboardInterrupt):
            raise
        except BaseException as error:
            call, args, kwargs = load_again(
                self._functions, error, session, function, arguments, dependencies
            )
        self._state.keep_imports()
        attempt = cancellation.inner[-1] if cancellation.inner else _isthmus.running()
        with calls.hooked(codec, payload, call, attempt):
            value = call(*args, **kwargs)
            # Free the arguments before the result is pickled, unless it may refer to them weakly.
            if type(value) not in ProxyTypes:
                del args, kwargs
            if isinstance(value, CoroutineType):
                from isthmus_bridge.runtime import coroutines

                value = coroutines.run(value)
            elif mode == ASYNCIO:
                raise TypeError(f"{call!r} was submitted with mode asyncio, but is not a coroutine function")
        self._end_with_value(value, call, result_codec)

    def _begin_host(self, mode: int, work: Work) -> None:
        """Run a host to its end, except for a serial actor, whose calls arrive like ordinary tasks."""
        from isthmus_bridge.executors.hosting.hosts import Host
        from isthmus_bridge.executors.hosting.lasting import Lasting

        # The callers of an actor may belong to other programs.
        tenants.join(work[1])
        host = self._host = Host(self)
        keeper = self._state
        try:
            if mode != ACTOR_HOST:
                state.hosts_tasks = True
                host.serve_tasks(mode)
            else:
                self._state, self._actor_of, state.hosts_actor = Lasting(keeper), work[1], True
                if host.serve_actor(work):
                    return
        except BaseException:
            self._host = None
            host.end()
            self._state, self._actor_of = keeper, None
            state.hosts_actor = state.hosts_tasks = False
            raise
        self._end_host()

    def _end_host(self) -> None:
        host, self._host = self._host, None
        if host is not None:
            if host.end() or self._last_words:
                self._leave()
            state.hosts_tasks = False
            self._flush()
            self._log.take()
            self._finish(*endings.HOST_ENDED)

    def refusal(self, session: int) -> endings.Ending | None:
        """How the guests of a session end, if its initializer has failed in this executor."""
        failure = self._setups.broken.get(session)
        return None if failure is None else endings.of_failed_setup(failure)

    def host_warning(self) -> str:
        """The detail for the outcome of a guest that has returned a value."""
        return ""

    def load(self, item: Work) -> tuple[Any, Sequence[Any], dict[str, Any], int]:
        """The function, the arguments and the codec of the result, for a host."""
        kind, session, function, payload, rest = item
        if kind == NO_MEMORY:
            raise endings.no_memory(rest)
        plain = calls.PICKLE, calls.PICKLE, 0, (), rest or ()
        codec, result_codec, _, buffers, dependencies = plain if kind == PLAIN_CALL else rest
        parts = session, function, (codec, payload, buffers), dependencies
        try:
            return *load_call(self._functions, *parts), result_codec
        except cancellation.TaskCancelled:
            raise
        except BaseException as error:
            return *load_again(self._functions, error, *parts), result_codec

    def _end_with_value(self, value: Any, call: Any, codec: int) -> None:
        """End the task with its return value."""
        if isinstance(value, CoroutineType):
            from isthmus_bridge.runtime import coroutines

            value = coroutines.run(value)
        if task_end.actions:
            task_end.run("returned")
        if sent_data:
            # The result takes its classes to other executors.
            self._undo_assignments()
        _, _, detail, parts = endings.of_value(value, call, codec)
        del value
        self._flush()
        self._succeed(parts, detail)

    def _end_with_pickled(self, data: bytes, call: Any) -> None:
        """End the task with a result that is already pickled; the output is already flushed."""
        try:
            parts = results.pickled_parts(data, call)
        except results.TooLargeError as error:
            raise OutcomeError(endings.LIMIT_EXCEEDED, error) from error
        self._succeed(parts)

    def _succeed(self, parts: tuple[results.Part, ...], detail: str = "") -> None:
        if self._log.lines:
            parts = (*parts, (results.LOG_PART, calls.RAW, self._log.take(), ()))
        self._finish(endings.VALUE, endings.NO_REASON, detail or guests.take_warnings(), parts)

    def _finish(
        self, status: int, reason: int, detail: str, parts: tuple[results.Part, ...], neutral: bytes = b""
    ) -> None:
        """End the task. A small `neutral` value stands for all other arguments, and is sent faster."""
        if sys.gettrace() is not None or sys.getprofile() is not None:
            self._state.restore_hooks()
        changed = (
            _isthmus.neutral_value(neutral) if neutral else _isthmus.finish(status, reason, detail, parts)
        )
        if self._actor_of is not None:
            # Its state is worth more than a module that may fail to be imported again.
            cancellation.broken_imports.clear()
        if cancellation.broken_imports:
            raise state.RestoreError(
                f"a task was stopped while it imported {cancellation.broken_imports[-1]}"
            )
        if changed or self._state.has_changed() or not self._streams_work:
            self._state.restore()
            self._streams_work = True

    def _flush(self) -> None:
        """Flush Python's buffers. The task may have closed the streams."""
        self._streams_work = output.flush()

    def _fail(self, error: BaseException) -> None:
        """End the task with the exception that it raised or that prevented it from running.

        If no task is running, the exception (from a signal or a trace function) arrived too late and is
        ignored.
        """
        self._state.restore_hooks()
        self._functions.drop_found()
        if _isthmus.running() is None:
            # The last item of work, such as a definition, may not have been processed.
            if not self._is_set_up:
                _isthmus.again()
            self._state.restore()
            return
        if task_end.actions:
            task_end.run("stopped" if isinstance(error, cancellation.TaskCancelled) else "raised")
        self._flush()
        status, reason, detail, parts = endings.of_error(error)
        if self._log.lines:
            parts = (*parts, (results.LOG_PART, calls.RAW, self._log.take(), ()))
        self._finish(status, reason, detail, parts)


current: list[Executor] = []
"""The executor of this process."""


def main(kind: type[Executor] = Executor) -> None:
    """Report that the executor is ready, and run tasks until the worker requests a shutdown."""
    current.append(kind())
    start.report_ready()
    current[0].run()
    current[0].end()
