"""Defines Python functions in a session, so that tasks can refer to them by number."""

from __future__ import annotations

from collections.abc import Callable
from types import BuiltinFunctionType, FunctionType
from typing import TYPE_CHECKING, Any

from isthmus_bridge.tasks.graphs import Listing

from .._base import limits
from .._base.function_names import function_name
from .._protocol import wire
from .._session.link.option_sets import OptionSet, with_name
from .._values.pickling.diagnosis import pack_function
from .._values.pickling.function_cache import FunctionCache
from .._values.pickling.packing import Defined, Packed, definition_by_name, is_importable, registered

if TYPE_CHECKING:
    from isthmus_bridge.pickles.known_classes import Classes

    from .._session.threads.engine import Engine


def named(function: object, options: OptionSet) -> OptionSet:
    """The options with the name under which a function that is sent by value appears in listings."""
    return with_name(options, function_name(function))


def _listed_name(function: object) -> str:
    """The name that the scheduler would read from the definition of an importable function."""
    name = function_name(function)
    module = getattr(function, "__module__", None)
    is_named = isinstance(function, (FunctionType, BuiltinFunctionType, type))
    return f"{module}.{name}" if is_named and module not in {None, "builtins"} else name


class Definitions:
    """The functions of one session. `refusal` returns the reason why nothing more can be defined."""

    def __init__(self, engine: Engine, refusal: Callable[[], BaseException]) -> None:
        self._engine = engine
        self._refusal = refusal
        self._ledger = engine.ledger
        self._outbox = engine.outbox
        self._outbox_lock = engine.ledger.outbox_lock
        self._by_name = engine.outbox.by_name
        #: One `Listing` for each function of a graph, by the function's `id`, so that it is defined only
        #: once.
        self._listings: dict[int, Listing] = {}
        #: The functions that are sent by value.
        self.values = FunctionCache(engine, self._define_packed, self.forget, engine.ledger.functions_lock)

    def number(self, function: Callable[..., Any], options: OptionSet) -> tuple[int, OptionSet]:
        """The number of a function and its options, with a name for listings. 0: the call must contain it."""
        known = self.values.find(function)
        if known is not None:
            kept = known.options.get(options)
            if kept is None:
                if len(known.options) >= limits.NAMED_OPTIONS_MAX:
                    known.options.clear()
                kept = known.options[options] = named(function, options)
            return known.number, kept
        number = self._define(function)
        return number, options if number else named(function, options)

    def with_classes(
        self, number: int, function: Callable[..., Any], options: OptionSet, classes: Classes
    ) -> tuple[Defined, bytes] | None:
        """See `FunctionCache.with_classes`. None: the arguments must contain their classes."""
        # Engines recognise some functions by their definitions, and an actor outlives those of its callers.
        if options.given.backend is not None or options.given.role is not None:
            return None
        return self.values.with_classes(number, function, classes)

    def listed(self, definition: Defined, function: Callable[..., Any], options: OptionSet) -> OptionSet:
        """The options with the name that the function has in listings without the classes."""
        kept: OptionSet | None = definition.options.get(options)
        if kept is None:
            if len(definition.options) >= limits.NAMED_OPTIONS_MAX:
                definition.options.clear()
            kept = definition.options[options] = with_name(options, _listed_name(function))
        return kept

    def importable_number(self, function: Callable[..., Any]) -> int:
        """The number of an importable function, which is defined if it is new."""
        return self._by_name.get(function) or self._define(function)

    def _define(self, function: Callable[..., Any]) -> int:
        """The number of an importable function; 0 if the function has to be sent by value."""
        outbox = self._outbox
        definition = definition_by_name(function)
        if definition is None:
            return 0
        return outbox.define_once(function, wire.KIND_PYTHON, wire.PICKLE, definition)

    def define_value(self, value: Any, stand_in: Any = None) -> int:
        """Define a callable with the values that it captures at this moment, and return its number."""
        return self._define_packed(pack_function(self._engine, value, stand_in))

    def _define_packed(self, packed: Packed) -> int:
        with self._outbox_lock:
            if self._ledger.refusal is not None:
                raise self._refusal()
            return self._outbox.define(wire.KIND_PYTHON, wire.PICKLE, packed.data, packed.buffers)

    def listing(self, function: Callable[..., Any]) -> Listing:
        """The function as a node of a Dask graph."""
        # Use the identity, because functions that are equal may have captured different values.
        listing = self._listings.get(id(function))
        if listing is None:
            most = limits.FUNCTIONS_KEPT_MAX if is_importable(function) else limits.VALUES_KEPT_MAX
            if len(self._listings) >= most:
                self._listings.clear()
            listing = self._listings[id(function)] = Listing(function)
        return listing

    def forget(self, number: int) -> None:
        """Release a function that was sent by value. Another thread may be about to use its number."""
        with self._outbox_lock:
            self._outbox.forget(number)

    def look_again(self) -> frozenset[str]:
        """The registered modules have changed: functions sent by name may now have to be sent by value.

        Returns these modules.
        """
        self.values.clear()
        with self._outbox_lock:
            modules = frozenset(registered)
            for key in [key for key in self._by_name if not isinstance(key, tuple)]:
                self._outbox.retire(key)
        return modules
