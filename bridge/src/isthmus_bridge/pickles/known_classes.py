"""Pickles objects of classes that are sent by value, without pickling these classes each time.

Such a pickle has two parts. Its head loads the tuple of the classes, and its body refers to them by their
places in that tuple.

- The head of a call's arguments has only the identities of the classes. They belong to the definition of the
  function, so they are sent once, and an executor restores them like all else that a function has captured.
- The head of a result also has their pickle, because any process may read it, even in a later run. That
  pickle is made once while the classes are unchanged, and a reader that has the classes skips it.
"""

from __future__ import annotations

import contextlib
import io
import pickle
from operator import getitem
from typing import TYPE_CHECKING, Any, Final

from isthmus_bridge.base import limits
from isthmus_bridge.base.adapters import CLOUDPICKLE
from isthmus_bridge.pickles import arrays, by_value, namespaces
from isthmus_bridge.pickles.captured import Watch
from isthmus_bridge.pickles.classes import received
from isthmus_bridge.pickles.later import Later
from isthmus_bridge.runtime import finalization

if TYPE_CHECKING:
    from collections.abc import Callable

__all__ = ["Classes", "among", "body", "head", "head_of_result", "load", "with_classes"]

Classes = tuple[type, ...]

_IDENTITIES: Final = CLOUDPICKLE.DYNAMIC_CLASS_TRACKER_BY_CLASS


class _BodyPickler(pickle.Pickler):
    """The C pickler, with a reference in place of each class that was already pickled by value."""

    classes: list[type]
    #: Stands for the tuple of the classes, which is the first entry in the memo of the reader.
    marker: list[None]
    #: The types whose objects are left to the C pickler.
    usual: set[type]

    def reducer_override(self, value: Any) -> Any:
        kind = type(value)
        if kind in self.usual:
            return NotImplemented
        if not issubclass(kind, type):
            if hasattr(kind, "__getattr__") and by_value.has_usual_state(kind):
                raise pickle.PicklingError("only `reducers` keeps pickle from calling its `__getattr__`")
            self.usual.add(kind)
            return NotImplemented
        if value not in _IDENTITIES or CLOUDPICKLE.should_pickle_by_reference(value):
            return NotImplemented
        self.classes.append(value)
        return getitem, (self.marker, len(self.classes) - 1)


def body(value: Any, buffer_callback: Callable[[pickle.PickleBuffer], Any]) -> tuple[bytes, Classes]:
    """The body of the pickle, and the classes for its head.

    If there are none, or the body still names the main module, `by_value` has to pickle the value.
    """
    if not _IDENTITIES or CLOUDPICKLE.PICKLE_BY_VALUE_MODULES:
        return b"", ()
    file = io.BytesIO()
    pickler = _BodyPickler(file, 5, buffer_callback=buffer_callback)
    pickler.dispatch_table = arrays.dispatch_table()
    pickler.classes = []
    pickler.marker = []
    pickler.usual = set()
    # A pickler keeps its memo from one value to the next.
    pickler.dump(pickler.marker)
    start = file.tell()
    try:
        pickler.dump(value)
    except Exception:
        return b"", ()
    file.seek(start)
    data = file.read()
    return data, tuple(pickler.classes)


def head(classes: Classes, definition: bytes | None = None) -> bytes:
    """Opcodes that leave the stack empty, and the classes as the only entry in the memo."""
    file = io.BytesIO()
    pickler = pickle.Pickler(file, 5)
    pickler.fast = True
    pickler.dump(Later(load, tuple(_IDENTITIES[kind] for kind in classes), definition))
    return file.getvalue().removesuffix(pickle.STOP) + pickle.MEMOIZE + pickle.POP


def among(classes: list[type], data: bytes) -> frozenset[type]:
    """Those of the classes that this pickle has by value."""
    return frozenset(kind for kind in classes if kind in _IDENTITIES and _IDENTITIES[kind].encode() in data)


def load(identities: tuple[str, ...], definition: bytes | None) -> Classes:
    """The classes of a head. Called during unpickling."""
    if definition is None:
        return tuple(map(CLOUDPICKLE.DYNAMIC_CLASS_TRACKER_BY_ID.__getitem__, identities))
    classes: Classes = tuple(map(received, identities))
    return classes if None not in classes else pickle.loads(definition)


def with_classes(function: Any, classes: Classes) -> Any:
    """The function of a definition that has the classes of its arguments too. Called during unpickling."""
    if namespaces.loading.session is not None:
        # Only what a function has captured lives as long as its definition.
        namespaces.loading.found.append((namespaces.Namespace({}), {"__classes__": classes}, lambda *_: True))
    return function


class _Results:
    """The head of the results that have the same classes."""

    def __init__(self, classes: Classes) -> None:
        self._classes = classes
        self._kept: tuple[Watch, bytes] | None = None
        #: A watch costs more than a pickle. So the more were made, the more results go without one.
        self._pause = 1
        self._watches = 0

    def head(self) -> bytes:
        kept = self._kept
        if kept is not None and kept[0].holds(self._classes):
            return kept[1]
        self._kept = None
        watch = self._new_watch()
        made = head(self._classes, by_value.dumps(self._classes))
        if watch is not None and not watch.is_blind:
            self._kept = watch, made
        return made

    def _new_watch(self) -> Watch | None:
        self._pause -= 1
        if self._pause >= 0:
            return None
        self._watches += 1
        self._pause = min(self._watches**2, limits.UNWATCHED_RESULTS_MAX)
        with contextlib.suppress(Exception):
            return Watch(self._classes, allows_state=True)
        return None


_results: Final[dict[Classes, _Results]] = {}
finalization.tables.append(_results)
namespaces.when_forgotten.append(lambda _: _results.clear())


def head_of_result(classes: Classes) -> bytes:
    """A head with the classes as they are now. Raises the exceptions of the picklers."""
    results = _results.get(classes)
    if results is None:
        if len(_results) >= limits.RESULT_HEADS_MAX:
            _results.clear()
        results = _results[classes] = _Results(classes)
    return results.head()
