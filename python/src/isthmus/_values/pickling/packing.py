"""Pickles values in a client.

The fast C pickler is tried first. If it fails (lambdas, closures), or if it refers to `__main__` by name
(which is a different module in the executor), cloudpickle pickles by value. Large buffers, such as those of
NumPy arrays, are sent out of band. They are copied once, so that the task sees the values at the time of the
call.
"""

from __future__ import annotations

import pickle
import sys
import threading
import types
import weakref
from collections.abc import Callable, Iterable
from typing import Any, Final, NamedTuple, Protocol

from isthmus_bridge.base.adapters import CLOUDPICKLE
from isthmus_bridge.base.payload_limit import ADVICE
from isthmus_bridge.pickles import arrays, by_value, known_classes, mapped, sources
from isthmus_bridge.pickles.bundles import bundled
from isthmus_bridge.pickles.dependencies import ONE_DEPENDENCY, only_dependencies
from isthmus_bridge.pickles.pickling import MAIN
from isthmus_bridge.tasks.graphs import Listing

from ..._base import limits
from ...errors import LimitExceeded

PROTOCOL: Final = 5


class PickleOwner(Protocol):
    """The client for which a pickle is made."""

    #: Whether all of its tasks are known to run on this machine.
    shares_files: bool

    def share_authkey(self) -> None:
        """Let its executors use proxies of this process's `multiprocessing` managers."""


class Dependency:
    """A future. In a pickle, it represents the value of its task."""

    __slots__ = ()

    def sequence_in(self, client: Any) -> int:
        """The sequence number of the task, or a placeholder. Raises `TypeError` for another client."""
        raise NotImplementedError


class PickledByName:
    """A callable of this package that is pickled by its name, if it has one.

    `reduce_by_value` defines how it is pickled where names in the main module cannot be resolved.
    """

    def captured(self) -> tuple[Any, ...]:
        """Its parts, for a pickle by value."""
        raise NotImplementedError


#: Types that the C pickler writes only as a name.
_BY_NAME: Final = (types.FunctionType, type, types.MethodDescriptorType, PickledByName)


class Defined(Protocol):
    """A function that is defined together with the classes of its arguments."""

    number: int
    options: dict[Any, Any]


class Packed(NamedTuple):
    """A pickle with its out-of-band buffers and the tasks whose values it refers to."""

    data: bytes
    buffers: list[bytes]
    dependencies: list[int]

    @property
    def size(self) -> int:
        """The total size in bytes."""
        return len(self.data) + sum(map(len, self.buffers))

    def is_same(self, client: PickleOwner, value: Any) -> bool:
        """Whether `value` would have the same pickle now. Large buffers are compared without copying them."""
        try:
            now = pack(client, value, memoryview, is_compared=True)
        except Exception:
            return False
        return (
            now.data == self.data
            and list(map(len, now.buffers)) == list(map(len, self.buffers))
            # `removeprefix` compares memory at full speed for any object with a buffer.
            and not any(
                before.removeprefix(view) for before, view in zip(self.buffers, now.buffers, strict=True)
            )
        )


class WithoutClasses(Packed):
    """Arguments whose classes are part of a definition, so that the call must have its number."""

    definition: Defined


class _Pickling(threading.local):
    """State of the pickle that is currently being made in this thread."""

    client: PickleOwner | None = None
    buffers: list[Any] | None = None
    dependencies: dict[int, int] | None = None
    is_call: bool = True


#: Modules whose functions the user wants to send by value (`cloudpickle.register_pickle_by_value`).
registered: Final[set[str]] = CLOUDPICKLE.PICKLE_BY_VALUE_MODULES

#: The `ChangedClasses` of each client, by the `id` of the client, which owns it.
class_listeners: Final[weakref.WeakValueDictionary[int, Any]] = weakref.WeakValueDictionary()

#: Proxies of this module need the authentication key of this process in the executor.
_MANAGERS: Final = "multiprocessing.managers"

_current = _Pickling()
_dumps = pickle.dumps


def pack(
    client: PickleOwner,
    value: Any,
    keep: Callable[[memoryview], Any] | None = bytes,
    is_call: bool = True,
    *,
    is_compared: bool = False,
    is_of_script: bool = False,
    define: Callable[[known_classes.Classes], tuple[Defined, bytes] | None] | None = None,
) -> Packed:
    """Pickle `value`. Futures of `client` inside it become references to their tasks.

    `keep` is applied to each large buffer, which refers to the memory of the value. With None, these stay
    inside the pickle. Unless `is_call` is true, it is pickled like a result: loading it does not change
    classes that its receiver knows. For `is_compared`, see `by_value.dumps`. If `define` returns a
    definition with the classes that `value` needs, and their head, the result is a `WithoutClasses`.
    `is_of_script` saves the attempt by name for a value that is known to have a class of the main module.
    """
    current = _current
    outer = current.client, current.buffers, current.dependencies, current.is_call
    current.client, current.is_call = client, is_call
    current.buffers = current.dependencies = None
    take = _leave_buffer if keep is None else _take_buffer
    try:
        try:
            data = MAIN if registered or is_of_script else arrays.dumps(value, take)
        except Exception:
            data = MAIN
        definition = None
        if define is not None and MAIN in data:
            current.buffers = current.dependencies = None
            body, needed = known_classes.body(value, take)
            if needed and MAIN not in body and (found := define(needed)):
                definition, head = found
                data = head + body
        if definition is None and MAIN in data:
            current.buffers = current.dependencies = None
            classes: list[type] = []
            data = by_value.dumps(
                value, take, is_owner=is_call, is_compared=is_compared, sent_classes=classes
            )
            if classes and not is_compared and (listener := class_listeners.get(id(client))):
                listener.note(classes)
        data = sources.included(data)
        if _MANAGERS in sys.modules and _MANAGERS.encode() in data:
            client.share_authkey()
        buffers, dependencies = current.buffers, current.dependencies
        if buffers and keep is not None:
            # Joining costs a copy. A task has only one call, but may get the values of many others.
            if not is_call or len(buffers) > limits.CALL_BUFFERS_MAX:
                data, buffers = bundled(data, buffers)
            buffers = [keep(buffer.raw()) for buffer in buffers]
        if definition is None:
            return Packed(data, buffers or [], list(dependencies) if dependencies else [])
        packed = WithoutClasses(data, buffers or [], list(dependencies) if dependencies else [])
        packed.definition = definition
        return packed
    finally:
        current.client, current.buffers, current.dependencies, current.is_call = outer


def has_script_class(values: Iterable[object]) -> bool:
    """Whether one of these values is an instance of a class of the main module."""
    return "__main__" in [getattr(type(value), "__module__", "") for value in values]


def pack_futures(
    client: PickleOwner, futures: tuple[Dependency, ...]
) -> tuple[bytes, list[bytes], list[int]]:
    """Like `pack` for `(futures, {})`. If all futures are different, the pickle is always the same."""
    if len(futures) == 1:
        return ONE_DEPENDENCY, [], [futures[0].sequence_in(client)]
    dependencies = [future.sequence_in(client) for future in futures]
    if len(set(dependencies)) < len(dependencies):
        return pack(client, (futures, {}))
    return only_dependencies(len(futures)), [], dependencies


class EncodedCall(NamedTuple):
    """As the only argument, this stands for all arguments of a call, as another client has encoded them."""

    data: bytes


def neutral_arguments(
    client: PickleOwner,
    args: tuple[Any, ...],
    kwargs: dict[str, Any],
    join: Any = b"".join,
    *,
    aligns: bool = True,
) -> Packed:
    """Encode arguments so that Swift can read them. `join` makes one buffer of the pieces of large ones.

    It `aligns` large arrays, which makes sense only if their place in the payload is final.

    Raises `NeutralError`, which names the type and its place.
    """
    from isthmus_bridge.values import neutral

    if args and type(args[0]) is EncodedCall:
        return Packed(args[0].data, [], [])
    found: dict[int, int] = {}

    def dependency(value: Any) -> int | None:
        if not isinstance(value, Dependency):
            return None
        return found.setdefault(value.sequence_in(client), len(found))

    value: Any = {"args": list(args), "kwargs": kwargs} if kwargs else list(args)
    if not aligns:
        return Packed(neutral.pack(value, dependency=dependency), [], list(found))
    pieces = neutral.pack_pieces(value, dependency=dependency)
    return Packed(join(pieces) if len(pieces) > 1 else bytes(pieces[0]), [], list(found))


def _take_buffer(buffer: pickle.PickleBuffer) -> bool:
    """Take a large contiguous buffer out of the pickle. Returning true leaves the buffer inside."""
    try:
        view = buffer.raw()
    except BufferError:
        return True
    buffers = _current.buffers
    if buffers is None:
        buffers = _current.buffers = []
    if view.nbytes < limits.INLINE_BYTES_MAX:
        return True
    if view.nbytes > limits.PAYLOAD_BYTES_MAX:
        raise LimitExceeded(too_large(view.nbytes), view.nbytes)
    buffers.append(buffer)
    return False


def _leave_buffer(_: pickle.PickleBuffer) -> bool:
    return True


def _receiver() -> mapped.Receiver | None:
    client = _current.client
    return None if client is None else mapped.Receiver(client.shares_files and _current.is_call)


mapped.senders.append(_receiver)


def is_packing() -> bool:
    """Whether this thread is in `pack`."""
    return _current.client is not None


def is_packing_for(client: PickleOwner) -> bool:
    """Whether this thread is making a pickle that may contain futures of this client."""
    return _current.client is client


def dependency_index(future: Dependency) -> int:
    """The index of a future among the dependencies of the pickle that is currently being made.

    Raises `TypeError` if no call is being submitted.
    """
    client = _current.client
    if client is None:
        raise TypeError("a future can be pickled only as an argument of submit or map of its own client")
    found = _current.dependencies
    if found is None:
        found = _current.dependencies = {}
    return found.setdefault(future.sequence_in(client), len(found))


def is_importable(function: Callable[..., Any]) -> bool:
    """Whether `function` is pickled by its name. It then never changes and is sent only once."""
    if isinstance(function, types.BuiltinFunctionType):
        owner = function.__self__
        return owner is None or isinstance(owner, types.ModuleType)
    task = getattr(sys.modules.get("celery.app.task"), "Task", None)
    is_named = isinstance(function, _BY_NAME) or (task is not None and isinstance(function, task))
    return is_named and getattr(function, "__module__", None) != "__main__"


def definition_by_name(function: Callable[..., Any]) -> bytes | None:
    """The pickle of an importable function, or None if it has to travel by value."""
    named = function.function if type(function) is Listing else function
    if not is_importable(named) or (registered and _is_registered(named)):
        return None
    try:
        data = _dumps(function, PROTOCOL)
    except Exception:
        return None
    return None if MAIN in data else data


def _is_registered(function: object) -> bool:
    """Whether its module, or a package that contains it, is registered to be pickled by value."""
    name = getattr(function, "__module__", None)
    while isinstance(name, str) and name:
        if name in registered:
            return True
        name = name.rpartition(".")[0]
    return False


def too_large(size: int, what: str = "the arguments take") -> str:
    """The message for a payload that exceeds the limit."""
    return (
        f"{what} {size} bytes, more than payload_bytes_max ({limits.PAYLOAD_BYTES_MAX} bytes). "
        "Nothing was sent. Write the data to a file that the workers can read and pass its path, or pass it "
        "in parts: the value of a task, and therefore of a future, has the same limit. "
        f"{ADVICE}."
    )


def with_context(codec: int, data: Any, name: str | None = None, queue: str | None = None) -> Any:
    """The arguments of a task with this `name`, or a message of this `queue`, with what the hooks add."""
    from isthmus_bridge.tasks.hooks import envelope
    from isthmus_bridge.values import envelopes

    found = envelope(name, queue)
    return envelopes.before(found, codec, data) if found else data
