"""The ways in which a function can be called: from its stub or its overloads, or else as it runs."""

from __future__ import annotations

import ast
import contextlib
import dataclasses
import functools
import inspect
from collections import abc
from inspect import Parameter
from typing import Any, Final, NamedTuple

from isthmus_bridge.bindings.to_swift import defaults
from isthmus_bridge.bindings.to_swift.reading import sources
from isthmus_bridge.bindings.to_swift.reading.annotations import (
    SELF,
    Reader,
    either,
    replaced,
    unknown,
    variables_in,
)
from isthmus_bridge.bindings.to_swift.reading.sources import FUNCTIONS, Definition, decorators
from isthmus_bridge.values.hints import records, signatures
from isthmus_bridge.values.hints.forms import NONE, Hint

CONTEXT: Final = contextlib.AbstractContextManager


class Input(NamedTuple):
    """A parameter."""

    name: str
    kind: Any
    hint: Hint | None
    default: Any = records.REQUIRED
    written: ast.expr | None = None
    """The expression of the default."""
    built_as: Hint | None = None
    """The hint of the running function, by which the bridge builds the argument."""

    @property
    def is_variadic(self) -> bool:
        """Whether it has stars."""
        return self.kind in (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD)

    @property
    def is_required(self) -> bool:
        """Whether each call gives it."""
        return self.default is records.REQUIRED and not self.is_variadic


@dataclasses.dataclass(frozen=True)
class Overload:
    """One signature. None stands for a missing hint."""

    inputs: tuple[Input, ...]
    result: Hint | None
    knows_defaults: bool = False
    """Whether the bridge can put in the default of an argument that is left out before another."""

    @property
    def is_complete(self) -> bool:
        """Whether no hint is missing."""
        return self.result is not None and all(one.hint for one in self.inputs)

    def replacing(self, meanings: abc.Mapping[Any, Hint]) -> Overload:
        """With these type variables replaced."""
        inputs = tuple(one._replace(hint=one.hint and replaced(one.hint, meanings)) for one in self.inputs)
        return Overload(inputs, self.result and replaced(self.result, meanings), self.knows_defaults)


ANYTHING: Final = Overload(
    (Input("args", Parameter.VAR_POSITIONAL, None), Input("kwargs", Parameter.VAR_KEYWORD, None)), None
)


def followed(found: Any) -> Definition | None:
    """The definition behind `name = other`, and behind a re-export from another package."""
    if isinstance(found, sources.Outside) and found.name:
        found = sources.source_of(found.module).body.find(found.name)
    seen = set()
    while isinstance(found, Definition) and found not in seen:
        seen.add(found)
        node = found.nodes[0]
        if not isinstance(node, ast.Assign) or not isinstance(node.value, (ast.Name, ast.Attribute)):
            return found
        found = found.body.find(ast.unparse(node.value)) or Reader(found.body).find(node.value)
    return None


def overloads(value: Any, found: Any, owner: type | None = None, skipped: int = 0) -> list[Overload]:
    """`found` is what the module or the class writes under the name. `skipped` counts `self`."""
    function, given, bound = signatures.target(value)
    running = None
    # The keywords of a partial function replace defaults.
    if not (isinstance(value, functools.partial) and value.keywords):
        with contextlib.suppress(ValueError, TypeError, AttributeError):
            running = _running(function or value, owner or bound, given + skipped)
    declared = [one for one in (followed(found), sources.definition_of(function or value)) if one]
    for one in declared:
        nodes = [node for node in one.nodes if isinstance(node, FUNCTIONS)]
        chosen = [node for node in nodes if "overload" in decorators(node)] or nodes[: one.is_declaration]
        # A decorator of a source may take other parameters than its function.
        if chosen and (one is declared[0] or not given) and not isinstance(value, functools.partial):
            count = skipped or given * bool(one.body.path)
            return [_beside(written(node, _reader(one, owner), count), running) for node in chosen]
    if running is None:
        return [marking_losses(ANYTHING, followed(found), skipped)]
    line = getattr(getattr(function, "__code__", None), "co_firstlineno", 0)
    for one in declared:
        for node in one.nodes:
            if isinstance(node, FUNCTIONS) and line == min(at.lineno for at in [node, *node.decorator_list]):
                text = written(node, _reader(one, owner), given + skipped)
                hints = {each.name: each.hint for each in text.inputs}
                inputs = [each._replace(hint=hints.get(each.name) or each.hint) for each in running.inputs]
                running = Overload(tuple(map(_with_none, inputs)), text.result, running.knows_defaults)
    result = running.result
    if result and (inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function)):
        if getattr(value, "__globals__", None) is vars(contextlib):
            result = Hint(CONTEXT, result.args[:1])
        elif result.origin in (abc.Iterable, abc.AsyncIterable):
            result = Hint(abc.Iterator if result.origin is abc.Iterable else abc.AsyncIterator, result.args)
    return [marking_losses(dataclasses.replace(running, result=result), followed(found), skipped)]


def marking_losses(overload: Overload, found: Definition | None, skipped: int) -> Overload:
    """A function whose hints a decorator hides must count as untyped, and not as one without hints."""
    if overload.is_complete or found is None or not isinstance(node := found.nodes[0], FUNCTIONS):
        return overload
    if not written(node, Reader(found.body), skipped).is_complete:
        return overload
    lost = unknown("a hint behind a decorator")
    inputs = tuple(one._replace(hint=one.hint or lost) for one in overload.inputs)
    return Overload(inputs, overload.result or lost, overload.knows_defaults)


def _reader(found: Definition, owner: type | None) -> Reader:
    text = None if owner is None else sources.text_of(owner)
    return Reader(found.body).inside(text.node) if text else Reader(found.body)


def _with_none(one: Input) -> Input:
    return one._replace(hint=either([one.hint, NONE])) if one.hint and one.default is None else one


def _running(function: Any, owner: type | None, skipped: int) -> Overload:
    signature, is_read = signatures.Signature(function, owner), signatures.target(function)[0] is not None
    # A model knows which of its fields were given, so Swift must neither add a default nor drop a None.
    is_model = isinstance(function, type) and records.is_model(function)
    inputs = []
    for one in signatures.after(signature.parameters, skipped):
        hint, text = signature.hint(one), defaults.written(function, one.name)
        default = records.COMPUTED if is_model and one.default is not one.empty else one.default
        inputs.append(Input(one.name, one.kind, hint, default, text, hint if is_read else None))
    return Overload(
        tuple(inputs), Hint(function) if isinstance(function, type) else signature.result(), is_read
    )


def _beside(declared: Overload, running: Overload | None) -> Overload:
    """Adds what the running function knows. The default of a stub may be wrong, so it is never sent."""
    actual = {(one.name, one.kind): one for one in running.inputs} if running else {}
    inputs = tuple(
        one._replace(built_as=actual.get((one.name, one.kind), one).built_as) for one in declared.inputs
    )
    is_same = all((one.name, one.kind) in actual for one in inputs)
    return Overload(inputs, declared.result, bool(running and running.knows_defaults and is_same))


def written(node: ast.FunctionDef | ast.AsyncFunctionDef, reader: Reader, skipped: int) -> Overload:
    """What a statement declares."""
    reader, args = reader.inside(node), node.args

    def one(arg: ast.arg, kind: Any, text: ast.expr | None = None) -> Input:
        is_none = isinstance(text, ast.Constant) and text.value is None
        default = records.REQUIRED if text is None else None if is_none else records.COMPUTED
        shown = None if text is None or ast.unparse(text) == "..." else text
        return _with_none(
            Input(arg.arg, kind, reader.hint(arg.annotation) if arg.annotation else None, default, shown)
        )

    leading = [*args.posonlyargs, *args.args]
    texts = [*[None] * (len(leading) - len(args.defaults)), *args.defaults]
    inputs = []
    for arg, text in zip(leading, texts, strict=True):
        has_no_name = arg in args.posonlyargs or (arg.arg.startswith("__") and not arg.arg.endswith("__"))
        kind = Parameter.POSITIONAL_ONLY if has_no_name else Parameter.POSITIONAL_OR_KEYWORD
        inputs.append(one(arg, kind, text))
    receiver = inputs[0].hint if skipped and inputs else None
    del inputs[:skipped]
    inputs += [one(args.vararg, Parameter.VAR_POSITIONAL)] if args.vararg else []
    for arg, text in zip(args.kwonlyargs, args.kw_defaults, strict=True):
        inputs.append(one(arg, Parameter.KEYWORD_ONLY, text))
    inputs += [one(args.kwarg, Parameter.VAR_KEYWORD)] if args.kwarg else []
    result = None if node.returns is None else reader.hint(node.returns)
    if result and decorators(node) & {"contextmanager", "asynccontextmanager"}:
        result = Hint(CONTEXT, result.args[:1])
    # `self: T` and `cls: type[T]` are the older spelling of `Self`.
    selves = variables_in(receiver) if receiver and (receiver.origin is type or not receiver.args) else []
    return Overload(tuple(inputs), result).replacing(dict.fromkeys(selves, Hint(SELF)))
