"""Runs the call of a failed task in this process, from the pickles that were sent; see `pickling.kept`."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import io
import logging
import os
import pickle
from collections.abc import Coroutine, Iterable
from functools import partial
from types import CoroutineType
from typing import Any, Final

from isthmus_bridge.base.adapters import CLOUDPICKLE
from isthmus_bridge.base.released_names import MOVED
from isthmus_bridge.pickles import dependencies, known_classes, namespaces
from isthmus_bridge.pickles.script_classes import counterpart
from isthmus_bridge.runtime import coroutines
from isthmus_bridge.tasks import calls
from isthmus_bridge.tasks.cached_calls import CachedFunction

from .._base import limits
from .._base.interrupts import raise_if_from_handler
from .._protocol import wire
from .._session.future_internals import fetch_value
from .._session.link.option_sets import DEFAULTS, with_name
from .._session.task_table import failed_call, undecoded
from .._session.threads.engine import Engine
from .._values import outcomes
from .._values.pickling.kept import Charged, Input
from ..errors import CannotReplay
from ..future import Future
from .submitter import Submitter

_YOURSELF: Final = "Call the function yourself, or put breakpoint() into it and submit it again"
_REASONS: Final = {
    "actor": "it is a call of an actor, whose state is in another process. Put breakpoint() into the method",
    "cancelled": f"it was cancelled before it was seen to run, so its arguments were not kept. {_YOURSELF}",
    "detached": f"the arguments of detached and attached tasks are not kept. {_YOURSELF}",
    "dropped": "a future among its arguments no longer exists, and its value was not kept. Keep that future "
    "in a variable, and submit the task again",
    "engine": f"it uses an object or a function of Ray, Dask or Celery. {_YOURSELF}",
    "foreign": "it runs a Swift function or a command. Run that program under a debugger of its own",
    "internal": f"it is part of a stream, a put or another operation that needs the cluster. {_YOURSELF}",
    "large": f"its data was not kept, because a client keeps at most {limits.REPLAY_BYTES_MAX >> 20} MiB of "
    f"arguments and {limits.VALUE_BYTES_KEPT_MAX >> 20} MiB of functions. Delete other failed futures and "
    "submit this task alone, or pass large data with client.put and keep that future",
    "returned": f"its function has not failed, so its arguments were not kept. {_YOURSELF}",
    "unfinished": "it has not ended. Wait for it with exception(), or see what it is doing with stack()",
    "unsent": "the call was never submitted. exception() says why",
}
_OF_ENGINES: Final = (
    "isthmus_bridge.tasks.references",
    "isthmus_bridge.engines.celery.calls",
    "isthmus_bridge.engines.dask.p2p",
    "isthmus_bridge.engines.dask.whole_graphs",
    "isthmus_bridge.engines.ray.calls",
)
_OF_OPERATIONS: Final = ("isthmus._services.streams.", "isthmus.ml._gangs.")
#: The functions of the bridge that create a class, and the argument that has its identity.
_IDENTITY_AT: Final = {"_make": 4, "_make_by_metaclass": 4, "_make_enum": 5}


def replay(engine: Engine, future: Future[Any]) -> Any:
    """See `Future.replay`."""
    loader = _Loader(engine, future)
    call, data = loader.call()
    if engine.link.has_initializer:
        logging.getLogger("isthmus").warning("replay() does not run the initializer that the task had")
    attempt = engine.session_id, future.sequence, future.outcome.attempt if future.outcome else 1

    def run() -> Any:
        with calls.hooked(wire.PICKLE, data, call, attempt):
            value = call()
            return _complete(value) if isinstance(value, CoroutineType) else value

    try:
        return contextvars.copy_context().run(run)
    except BaseException as error:
        # The program's `except` clauses name its own class, and not the copy.
        if (own := loader.originals.get(type(error))) is not None:
            with contextlib.suppress(TypeError, AttributeError):
                error.__class__ = own
        raise


def _complete(coroutine: Coroutine[Any, Any, Any]) -> Any:
    """Run a coroutine in this thread. A loop that already runs here, as in a notebook, pauses meanwhile."""
    with contextlib.ExitStack() as stack:
        if (outer := asyncio._get_running_loop()) is not None:
            # Since Python 3.14, the current task belongs to the thread and not to the loop.
            if (task := asyncio.current_task()) is not None:
                asyncio._leave_task(outer, task)
                stack.callback(asyncio._enter_task, outer, task)
            stack.callback(asyncio._set_running_loop, outer)
            asyncio._set_running_loop(None)
        loop = stack.enter_context(contextlib.closing(asyncio.new_event_loop()))
        stack.callback(coroutines.clear, loop)
        return loop.run_until_complete(coroutine)


class _Loader:
    """Loads one call like a new executor, with its own copies of everything that was sent by value."""

    def __init__(self, engine: Engine, future: Future[Any]) -> None:
        self._engine, self._future = engine, future
        self._salt = os.urandom(8).hex()
        self._globals: dict[object, dict[str, Any]] = {}
        #: The program's own class for each copy.
        self.originals: dict[type, Any] = {}

    def call(self) -> tuple[partial[Any], wire.Bytes]:
        """The function with its arguments, and the pickle of the arguments."""
        definition, kept = self._kept_call()
        arguments, *inputs = kept if type(kept) is tuple else (kept,)
        current, before = dependencies.current, dependencies.current.dependencies
        try:
            current.dependencies = dependencies.Dependencies(inputs, self._input)
            known = (self._load(self._payload(definition)),) if definition else ()
            payload = self._payload(arguments)
            function, args, kwargs = known + tuple(self._load(payload))
            function = function.function if type(function) is CachedFunction else function
            if str(getattr(function, "__module__", "")).startswith(_OF_OPERATIONS):
                raise self._refusal("internal")
            return partial(function, *args, **kwargs), payload.data
        except CannotReplay:
            raise
        except Exception as error:
            raise_if_from_handler(error)
            raise self._refusal(f"this process cannot load the call ({error!r}). {_YOURSELF}") from error
        finally:
            current.dependencies = before

    def _kept_call(self) -> tuple[Any, Any]:
        future, ledger = self._future, self._engine.ledger
        if ledger.detached or future.sequence in ledger.attached:
            raise self._refusal("detached")
        if not future.done():
            raise self._refusal("unfinished")
        outcome, call = future.outcome, failed_call(future)
        if call is not None and call[1] == "actor":
            raise self._refusal("actor")
        if outcome is not None and outcome.reason == "dependencyFailed":
            raise self._refusal(
                f"a dependency failed. Call replay() on the future that failed first ({outcome.detail})"
            )
        if call is None:
            raise self._refusal("cancelled" if future.cancelled() else "returned" if outcome else "unsent")
        return call

    def _refusal(self, reason: str) -> CannotReplay:
        name = f"task {self._future.task_id}" if self._future.sequence else "the task"
        return CannotReplay(f"{name} cannot be replayed: {_REASONS.get(reason, reason)}")

    def _input(self, source: Input | None) -> Any:
        future = None if source is None else source()
        if future is None:
            return self._load(self._payload(getattr(source, "left", "dropped")))
        if not future.done():
            raise self._refusal(f"its dependency {future.task_id} has not ended. Wait for that future first")
        fetch_value(future)
        if (received := undecoded(future)) is None and not future.has_failed():
            # The program has the value and may have changed it, so a task fetches the cluster's copy.
            if self._engine.ledger.refusal is not None:
                raise self._refusal(
                    f"only the cluster had the original value of its dependency {future.task_id}. Call "
                    "replay() before the client is closed"
                )
            submitter, options = Submitter(self._engine), with_name(DEFAULTS, "input for replay")
            payload = wire.Payload(wire.PICKLE, dependencies.ONE_DEPENDENCY, ())
            number = submitter.definitions.importable_number(calls.convert)
            future = submitter.add(number, options, wire.KIND_PYTHON, payload, [future.sequence])
            fetch_value(future)
            received = undecoded(future)
        if future.has_failed():
            why = "it was cancelled" if future.cancelled() else future.exception()
            raise self._refusal(f"the value of a dependency is not available ({why}). Submit both again")
        return self._load(self._payload(received))

    def _payload(self, kept: Any) -> wire.Payload:
        if isinstance(kept, str):
            raise self._refusal(kept)
        kept = kept.content if isinstance(kept, Charged) else kept
        if isinstance(kept, outcomes.RawOutcome):
            kept = dict(outcomes.decode(kept)[1]).get(wire.PART_VALUE) or pickle.dumps(None)
        return kept if isinstance(kept, wire.Payload) else wire.Payload(wire.PICKLE, kept, ())

    def _load(self, payload: wire.Payload) -> Any:
        """Decode a copy, because the function may write to its arrays."""
        if payload.codec != wire.PICKLE:
            return calls.load_value((payload.codec, bytearray(payload.data), ()))
        return self._loads(payload.data, buffers=map(bytearray, payload.buffers))

    def _loads(self, data: wire.Bytes, /, *, buffers: Iterable[Any] = (), **options: Any) -> Any:
        unpickler = _Unpickler(io.BytesIO(data), buffers=buffers, **options)
        unpickler.loader = self
        return unpickler.load()

    def substitute(self, module: str, name: str, found: Any) -> Any:
        """What a pickle gets when it names the object `found`."""
        # An argument may be a stored result.
        module = MOVED.get(module, module)
        if module in _OF_ENGINES:
            raise self._refusal("engine")
        if module == "isthmus_bridge.pickles.classes" and name in _IDENTITY_AT:
            return partial(self._class, found, _IDENTITY_AT[name])
        if found is namespaces.make_function:
            return self._function
        if found is known_classes.load:
            return self._classes
        # A pickle with very many buffers contains another pickle.
        return self._loads if found is pickle.loads else found

    def _function(self, code: Any, base: dict[str, Any], *rest: Any) -> Any:
        """As in an executor, the functions of one module share their globals."""
        return namespaces.make_function(code, self._globals.setdefault(rest[-1], base), *rest)

    def _classes(self, identities: tuple[str, ...], definition: bytes | None) -> Any:
        """The copies, where `known_classes.load` would find the program's own classes."""
        if definition is not None:
            return self._loads(definition)
        find = CLOUDPICKLE.DYNAMIC_CLASS_TRACKER_BY_ID.__getitem__
        return tuple(self._class(find, 0, identity) for identity in identities)

    def _class(self, make: Any, at: int, *args: Any) -> Any:
        """With its real identity, the pickle would overwrite the attributes of the program's own class."""
        own = counterpart(args[at]) or CLOUDPICKLE.DYNAMIC_CLASS_TRACKER_BY_ID.get(args[at])
        identity = f"{self._salt}-{args[at].replace(':', '-') if own is None else id(own)}"
        made = make(*args[:at], identity, *args[at + 1 :])
        self.originals[made] = own
        return made


class _Unpickler(pickle.Unpickler):
    loader: _Loader

    def find_class(self, module: str, name: str) -> Any:
        return self.loader.substitute(module, name, super().find_class(module, name))
