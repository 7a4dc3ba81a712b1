"""Declares the Swift function that calls a Python function, method or constructor."""

from __future__ import annotations

import contextlib
import functools
import inspect
from collections import abc
from inspect import Parameter
from typing import Any, Final

from isthmus_bridge.bindings.to_swift import defaults, mappings, spelling
from isthmus_bridge.bindings.to_swift.catalog import ALWAYS, Catalog, Slot, note_on
from isthmus_bridge.bindings.to_swift.spelling import block, comment, listed, quoted
from isthmus_bridge.values.hints import records, signatures
from isthmus_bridge.values.hints.forms import ANY, FIXED, NONE, UNPACKED, Hint

_UNTYPED: Final = "untyped: "
_STREAMS: Final = (abc.Iterator, abc.Generator, abc.AsyncIterator, abc.AsyncGenerator)
_ANYTHING: Final = (Parameter("args", Parameter.VAR_POSITIONAL), Parameter("kwargs", Parameter.VAR_KEYWORD))


class Function:
    """What is known of a callable. A hint of None stands for a handle."""

    def __init__(self, name: str, value: Any, owner: type | None = None, *, skipped: int = 0) -> None:
        self.name = name
        self.is_property = False
        self.reasons: list[str] = []
        """Why it needs handles."""
        self.taken: set[Any] = set()
        """The classes in the hints of its parameters."""
        self.result: Hint | None = None
        self.is_stream = False
        found, given, bound = signatures.target(value)
        self.source = signatures.constructor_of(found) if isinstance(found, type) else found
        self.about = spelling.docstring(self.source or value)
        signature = None
        # The keywords of a partial function replace defaults.
        if not (isinstance(value, functools.partial) and value.keywords):
            with contextlib.suppress(ValueError, TypeError, AttributeError):
                signature = signatures.Signature(found or value, owner or bound)
        if signature is None:
            self.parameters: list[tuple[Parameter, Hint | None]] = [(one, None) for one in _ANYTHING]
            self.reasons.append("its parameters are not known")
            return
        hinted = [
            pair
            for written in signatures.after(signature.parameters, given + skipped)
            for pair in _spread(written, signature.hint(written))
        ]
        self.parameters = [(one, self._mapped(f"parameter {one.name}", hint)) for one, hint in hinted]
        self.taken = {origin for _, hint in hinted for origin in _origins(hint)} - {object}
        if not isinstance(value, type):
            self._read_result(value, Hint(found) if isinstance(found, type) else signature.result())

    def _read_result(self, value: Any, hint: Hint | None) -> None:
        yields = inspect.isgeneratorfunction(self.source) or inspect.isasyncgenfunction(self.source)
        if yields and getattr(value, "__globals__", None) is vars(contextlib):
            self.reasons.append("result: it is a context manager")
            return
        if hint is not None and hint.origin is abc.Coroutine:
            hint = hint.arg(2)
        if hint is not None and (
            hint.origin in _STREAMS or (yields and hint.origin in (abc.Iterable, abc.AsyncIterable))
        ):
            self.is_stream, hint = True, hint.arg(0)
        elif hint is not None and yields and value is self.source:
            self.reasons.append(f"result: it is a generator, and its hint is {hint}")
            return
        self.result = self._mapped("result", hint)

    def _mapped(self, place: str, hint: Hint | None) -> Hint | None:
        if hint is None:
            reason: str | None = "no hint"
        elif hint.without_none() == ANY:
            reason = "it may be any object"
        else:
            reason = mappings.obstacle(hint, is_result=place == "result")
        if reason is None:
            return hint
        self.reasons.append(f"{place}: {reason}")
        return None


def _origins(hint: Any) -> abc.Iterator[Any]:
    if isinstance(hint, Hint):
        yield hint.origin
        for inner in hint.args:
            yield from _origins(inner)


def _spread(parameter: Parameter, hint: Hint | None) -> list[tuple[Parameter, Hint | None]]:
    """`**options: Unpack[Options]` is a parameter for each field, unless one has no name of a parameter."""
    if hint is not None and hint.origin == UNPACKED and records.is_record(hint.arg(0).origin):
        with contextlib.suppress(ValueError, IndexError):
            return [
                (Parameter(field.name, Parameter.KEYWORD_ONLY, default=field.default), field.hint)
                for field in mappings.fields_of(hint.arg(0))
            ]
    return [(parameter, hint)]


class Call:
    """The parameters of a Swift function, and the arguments that it passes on."""

    def __init__(self, catalog: Catalog, function: Function, context: str) -> None:
        self.catalog, self.function, self.context = catalog, function, context
        self.names = spelling.Names()
        self.parameters: list[str] = []
        self.arguments: list[str] = []
        self.notes: list[str] = []
        names = self.names.members(one.name for one, _ in function.parameters)
        self.is_variadic = any(one.kind is one.VAR_POSITIONAL for one, _ in function.parameters)
        for parameter, hint in function.parameters:
            self._add(parameter, hint, names[parameter.name])

    def _add(self, parameter: Parameter, hint: Hint | None, name: str) -> None:
        context, value = f"{self.context}_{parameter.name}", name
        if parameter.kind in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD):
            kind = "Any?" if hint is None else self.catalog.type_of(hint, context)
            is_list = parameter.kind is parameter.VAR_POSITIONAL
            self.parameters.append(f"{name}: [{kind}] = []" if is_list else f"{name}: [String: {kind}] = [:]")
            self.arguments.append(f".all({_UNTYPED * (hint is None)}{name})")
            return
        is_required = parameter.default is parameter.empty
        source = None if is_required else defaults.written(self.function.source, parameter.name)
        if hint is None:
            slot = Slot("Any?", None if is_required else "PythonBinding.omitted", _UNTYPED, note_on(source))
        elif _is_tuple(hint) and is_required:
            slot = Slot(f"({self.catalog.elements_of(hint, context)})", None, ALWAYS)
            elements = ", ".join(f"{name}.{number}" for number in range(len(hint.args)))
            value = f"{self.catalog.type_of(hint, context)}({elements})"
        else:
            slot = self.catalog.slot(hint, parameter.default, source, context)
        # With a default it keeps its label, so that it can be left out before one that is given.
        has_no_label = parameter.kind is parameter.POSITIONAL_ONLY and is_required
        self.parameters.append("_ " * has_no_label + slot.declared(name))
        # By position where possible, because a decorator may take nothing else.
        is_named = parameter.kind is parameter.KEYWORD_ONLY or (
            parameter.kind is parameter.POSITIONAL_OR_KEYWORD and not is_required and not self.is_variadic
        )
        self.arguments.append(f".pass({slot.sent}{value}{f', as: {quoted(parameter.name)}' * is_named})")
        if slot.note:
            self.notes.append(f"- Parameter {name.strip('`')}: {slot.note}")

    def comment(self) -> list[str]:
        """The docstring, and what the declaration does not show."""
        reasons = "; ".join(self.function.reasons)
        return comment(self.function.about, reasons and f"Uses handles ({reasons}).", "\n".join(self.notes))

    def expression(self, before: str, after: str) -> list[str]:
        """The call of the runtime."""
        name = quoted(self.function.name)
        if self.function.is_property:
            return [f"{before}try await PythonBinding(property: {name}).{after}"]
        return listed(f"{before}try await PythonBinding({name}, [", self.arguments, f"]).{after}")


def _is_tuple(hint: Hint) -> bool:
    return hint.origin == FIXED and len(hint.args) > 1


def declare(call: Call, name: str, place: str, *, is_task: bool) -> list[str]:
    """`place` is the expression of the module, the actor or the object."""
    catalog, hint, context = call.catalog, call.function.result, f"{call.context}_Result"
    if is_task:
        options = call.names.claim("options", "taskOptions")
        call.parameters.append(f"{options}: TaskOptions? = nil")
        place += f", {options}"
    kind = "PythonObject" if hint is None else catalog.type_of(hint, context)
    if hint is None:
        body = call.expression("", f"object(in: {place})")
    elif call.function.is_stream:
        kind = f"RemoteStream<{kind}>" if is_task else f"AsyncThrowingStream<{kind}, any Swift.Error>"
        body = call.expression("", f"stream(in: {place})")
    elif hint == NONE:
        kind, body = "", call.expression("_ = ", f"value(NoValue.self, in: {place})")
    elif _is_tuple(hint):
        body = call.expression("", f"value({kind}.self, in: {place}).values")
        kind = f"({catalog.elements_of(hint, context)})"
    else:
        body = call.expression("", f"value({kind}.self, in: {place})")
    # Python's results are often ignored. But a stream that nobody keeps is stopped.
    attributes = ["@discardableResult"] if kind and not call.function.is_stream else []
    head = listed(f"func {name}(", call.parameters, ") async throws" + (kind and f" -> {kind}"))
    return [*call.comment(), *attributes, *block(head, body)]
