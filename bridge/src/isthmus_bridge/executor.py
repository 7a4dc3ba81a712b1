"""The main loop of a Python executor: takes a task, calls its function, and returns the outcome.

Swift reads and writes the socket, manages the queue, measures times and truncates the output; see `_isthmus`.
`Executor.serve` runs for every task, so it uses as few operations as possible. Whatever a task does,
including `sys.exit`, ends only the task and not the loop.
"""

from __future__ import annotations

import atexit
import functools
import importlib.util
import os
import pickle
import re
import signal
import sys
from types import CoroutineType
from typing import TYPE_CHECKING, Any
from weakref import ProxyTypes

import _isthmus
from isthmus_bridge import calls, cancellation, devices, output, results, stale_imports, state, task_end
from isthmus_bridge._limits import INLINE_BYTES_MAX
from isthmus_bridge.builtin_names import watch
from isthmus_bridge.namespaces import loading
from isthmus_bridge.setup import Setups

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

__all__ = ["Executor", "main"]

# Kinds of work: the first item of the result of `_isthmus.next`.
PLAIN_CALL = 0
CALL = 1
FUNCTION = 2
SETUP = 3
FORGET_SESSION = 4
FORGET_FUNCTION = 5
DEVICES = 6
NO_MEMORY = 7

# Status and reason of an outcome (docs/internals/wire-protocol.md).
VALUE = 0
EXCEPTION = 1
CANCELLED = 2
LOST = 3
TIMED_OUT = 4
NO_REASON = 0
INITIALIZER_FAILED = 6
NOT_SERIALIZABLE = 7
LIMIT_EXCEEDED = 8
EXECUTION_TIMEOUT = 11
CLIENT_REQUEST = 12
FUNCTION_NOT_LOADABLE = 13
ARGUMENTS_NOT_LOADABLE = 16

ASYNCIO = 2

_SMALL = frozenset({type(None), bool, int, float, str, bytes})
"""Types of simple results. Their pickles contain neither functions nor out-of-band buffers."""

VERSIONS = ((3, 10), (3, 14))
"""The oldest and newest supported versions of Python."""


class _OutcomeError(Exception):
    """An error before or after the call itself, with the reason for the outcome."""

    def __init__(self, reason: int, error: BaseException, status: int = EXCEPTION) -> None:
        super().__init__(str(error))
        self.reason = reason
        self.error = error
        self.status = status


class Executor:
    """Runs the tasks of an executor process on its main thread."""

    def __init__(self) -> None:
        self._functions = calls.Functions()
        self._setups = Setups(self._functions)
        self._log = output.LogCapture()
        self._state = state.Keeper()
        self._streams_work = True
        self._is_set_up = False

    def run(self) -> None:
        """Run until the worker requests a shutdown."""
        self._log.install()
        raised: BaseException | None = None
        while True:
            try:
                if raised is None:
                    self.serve()
                    return
                error, raised = raised, None
                if isinstance(error, state.RestoreError):
                    self._request_replacement(error)
                self._fail(error)
            except BaseException as error:
                # The exception was raised between two operations of the loop or of this method: by a request
                # to stop, by a signal that a task sent to its own process, or by a trace function.
                raised = error

    def _request_replacement(self, error: BaseException) -> None:
        """Ask the worker to replace this executor, because it can no longer run tasks correctly."""
        _isthmus.failed(str(error))
        while True:
            signal.pause()

    def serve(self) -> None:  # noqa: PLR0912, PLR0915 - what runs for each task, in one piece
        """The main loop. It only raises exceptions that were caused by an interrupt."""
        next_work, send = _isthmus.next, _isthmus.value
        traced, profiled, names = sys.gettrace, sys.getprofile, watch
        loads, load_linked, dumps = pickle.loads, calls.load_linked, pickle.dumps
        loaded, broken, lines = self._functions.loaded, self._setups.broken, self._log.lines
        keeper, has_changed, unfinished = self._state, self._state.has_changed, task_end.actions
        args: Any
        kwargs: Any
        value: Any
        call: Any
        work: Any
        payload: Any
        rest: Any
        while True:
            work = payload = rest = call = args = kwargs = value = None
            work = next_work()
            if work is None:
                return
            kind, session, function, payload, rest = work
            if kind != PLAIN_CALL or broken or keeper.sessions:
                self._handle(kind, session, function, payload, rest)
                continue
            try:
                try:
                    if function:
                        call = loaded.get((session, function)) or self._load(session, function)
                        loading.session = session
                        args, kwargs = loads(payload) if rest is None else load_linked(payload, rest)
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
                    call, args, kwargs = self._load_again(error, session, function, arguments, rest or ())
                    del arguments
                value = call(*args, **kwargs)
                if traced() is not None or profiled() is not None or names.changed:
                    keeper.restore_hooks()
                if type(value) in _SMALL and not unfinished:
                    data = dumps(value, 5)
                    work = payload = rest = args = kwargs = value = None
                    try:
                        sys.stdout.flush()
                        sys.stderr.flush()
                    except Exception:
                        self._flush()
                    if len(data) < INLINE_BYTES_MAX and not lines and self._streams_work:
                        changed = send(data)
                        if changed or has_changed():
                            keeper.restore(changed)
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

    def _handle(self, kind: int, session: int, function: int, payload: Any, rest: Any) -> None:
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
            self._fail(MemoryError(f"there is no memory for {rest} bytes of arguments in this executor"))
        elif kind == FUNCTION:
            self._functions.define(session, function, (rest[0], payload, rest[1]))
        elif kind == SETUP:
            self._setups.run(session, function, (rest[0], payload, rest[1]))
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

    def _call(self, kind: int, session: int, function: int, payload: Any, rest: Any) -> None:
        if kind == PLAIN_CALL:
            codec, result_codec, mode, buffers = calls.PICKLE, calls.PICKLE, 0, ()
            dependencies = rest or ()
        else:
            codec, result_codec, mode, buffers, dependencies = rest
        if session in self._setups.broken:
            self._refuse(session)
            return
        arguments = (codec, payload, buffers)
        try:
            call, args, kwargs = self._load_call(session, function, arguments, dependencies)
        except (cancellation.TaskCancelled, KeyboardInterrupt):
            raise
        except BaseException as error:
            call, args, kwargs = self._load_again(error, session, function, arguments, dependencies)
        value = call(*args, **kwargs)
        # Free the arguments before the result is pickled, unless it may refer to them weakly.
        if type(value) not in ProxyTypes:
            del args, kwargs
        if mode == ASYNCIO and not isinstance(value, CoroutineType):
            raise TypeError(f"{call!r} was submitted with mode asyncio, but is not a coroutine function")
        self._end_with_value(value, call, result_codec)

    def _load_call(
        self, session: int, function: int, arguments: calls.Payload, dependencies: Sequence[calls.Payload]
    ) -> tuple[Any, Sequence[Any], dict[str, Any]]:
        call = self._functions.load(session, function) if function else None
        carried, args, kwargs = calls.load_arguments(
            session, arguments, dependencies, with_callable=not function
        )
        if loading.found:
            self._functions.share()
        return call if function else carried, args, kwargs

    def _load_again(
        self,
        error: BaseException,
        session: int,
        function: int,
        arguments: calls.Payload,
        dependencies: Sequence[calls.Payload],
    ) -> tuple[Any, Sequence[Any], dict[str, Any]]:
        """Load a call that has failed only because the import system was out of date, or else end it."""
        self._functions.drop_found()
        if not stale_imports.may_load_now(error):
            raise self._loading_failed(error) from error
        try:
            return self._load_call(session, function, arguments, dependencies)
        except (cancellation.TaskCancelled, KeyboardInterrupt):
            raise
        except BaseException as again:
            raise self._loading_failed(again) from again

    def _load(self, session: int, function: int) -> Callable[..., Any]:
        return self._functions.load(session, function)

    def _end_with_value(self, value: Any, call: Any, codec: int) -> None:
        """End the task with its return value."""
        if isinstance(value, CoroutineType):
            from isthmus_bridge import coroutines

            value = coroutines.run(value)
        if task_end.actions:
            task_end.run("returned")
        try:
            parts = results.value_parts(value, codec, call)
        except results.NotSerializableError as error:
            raise _OutcomeError(NOT_SERIALIZABLE, error) from error
        except results.TooLargeError as error:
            raise _OutcomeError(LIMIT_EXCEEDED, error) from error
        del value
        self._flush()
        self._succeed(parts)

    def _end_with_pickled(self, data: bytes, call: Any) -> None:
        """End the task with a result that is already pickled; the output is already flushed."""
        try:
            parts = results.pickled_parts(data, call)
        except results.TooLargeError as error:
            raise _OutcomeError(LIMIT_EXCEEDED, error) from error
        self._succeed(parts)

    def _succeed(self, parts: tuple[results.Part, ...]) -> None:
        if self._log.lines:
            parts = (*parts, (results.LOG_PART, calls.RAW, self._log.take(), ()))
        self._finish(VALUE, NO_REASON, "", parts)

    def _finish(self, status: int, reason: int, detail: str, parts: tuple[results.Part, ...]) -> None:
        if sys.gettrace() is not None or sys.getprofile() is not None or watch.changed:
            self._state.restore_hooks()
        changed = _isthmus.finish(status, reason, detail, parts)
        if changed or self._state.has_changed() or not self._streams_work:
            self._state.restore(changed)
            self._streams_work = True

    def _flush(self) -> None:
        """Flush Python's buffers. The task may have closed the descriptors."""
        if _isthmus.changed():
            self._state.restore_streams()
        self._streams_work = output.flush()

    def _refuse(self, session: int) -> None:
        """End a task whose session's initializer has failed in this executor."""
        failure = self._setups.broken[session]
        detail = f"the initializer of the session failed: {failure.class_name}: {failure.message}"
        self._finish(LOST, INITIALIZER_FAILED, detail, results.failure_parts(failure))

    def _loading_failed(self, error: BaseException) -> _OutcomeError:
        if isinstance(error, calls.FunctionError):
            return _OutcomeError(FUNCTION_NOT_LOADABLE, error)
        if isinstance(error, calls.ArgumentsError):
            return _OutcomeError(ARGUMENTS_NOT_LOADABLE, error)
        told = calls.ArgumentsError(calls.loading_failed("the arguments", error))
        told.__cause__ = error
        return _OutcomeError(ARGUMENTS_NOT_LOADABLE, told)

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
            self._state.restore(_isthmus.changed())
            return
        if task_end.actions:
            task_end.run("stopped" if isinstance(error, cancellation.TaskCancelled) else "raised")
        self._flush()
        status, reason, detail = EXCEPTION, NO_REASON, ""
        if isinstance(error, cancellation.TaskCancelled):
            timed_out = error.reason == cancellation.TIMED_OUT
            status, reason = (TIMED_OUT, EXECUTION_TIMEOUT) if timed_out else (CANCELLED, CLIENT_REQUEST)
            parts = results.exception_parts(error)[-2:]
        elif isinstance(error, _OutcomeError):
            status, reason, detail = error.status, error.reason, str(error.error)
            # A result that is too large raised no exception of the user's, and the detail says everything.
            too_large = error.reason == LIMIT_EXCEEDED
            parts = () if too_large else results.exception_parts(error.error.__cause__ or error.error)
        else:
            parts = results.exception_parts(error)
        if self._log.lines:
            parts = (*parts, (results.LOG_PART, calls.RAW, self._log.take(), ()))
        self._finish(status, reason, detail, parts)


current: list[Executor] = []
"""The executor of this process."""


def main() -> None:
    """Report that the executor is ready, and run tasks until the worker requests a shutdown."""
    problem = _unsupported_reason()
    if problem:
        _isthmus.failed(problem)
        os._exit(1)
    cancellation.install()
    os.register_at_fork(after_in_child=_isthmus.detach)
    executor = Executor()
    current.append(executor)
    _isthmus.ready(
        (
            ("kind", "python"),
            ("python", f"{sys.version_info[0]}.{sys.version_info[1]}"),
            ("python_version", sys.version.split()[0]),
            ("cloudpickle", _cloudpickle_version()),
            ("executable", sys.executable),
        )
    )
    executor.run()
    # Do not return, because finalisation would wait for threads that tasks have left running.
    atexit._run_exitfuncs()
    output.flush()
    os._exit(0)


def _unsupported_reason() -> str:
    """The reason why this environment cannot run tasks; empty if it can."""
    version = sys.version_info[:2]
    if not VERSIONS[0] <= version <= VERSIONS[1]:
        return (
            f"{sys.executable} is Python {version[0]}.{version[1]}: an executor hosts 3.10 to 3.14. "
            f"Choose another one with --python"
        )
    if not getattr(sys, "_is_gil_enabled", lambda: True)():
        return f"{sys.executable} is a free-threaded build, which is not supported: choose one with a GIL"
    try:
        _cloudpickle_version()
    except Exception as error:
        return (
            f"cloudpickle cannot be imported by {sys.executable} ({error}). "
            f"Install it: {sys.executable} -m pip install cloudpickle"
        )
    return ""


def _cloudpickle_version() -> str:
    """Read the installed version without the slow import, because most executors never pickle by value."""
    spec = importlib.util.find_spec("cloudpickle")
    if spec is None:
        raise ModuleNotFoundError("No module named 'cloudpickle'")
    try:
        with open(spec.origin or "", encoding="utf-8") as file:
            source = file.read()
        found = re.search(r"""^__version__ = ["']([^"']+)["']""", source, re.MULTILINE)
    except (OSError, ValueError):
        found = None
    if found:
        return found[1]
    import cloudpickle

    return str(cloudpickle.__version__)
