"""What a piece of code does and which names it uses, without its comments, docstring and line numbers."""

from __future__ import annotations

import bisect
import dis
import hashlib
import marshal
import types
from collections.abc import Iterable, Iterator
from typing import Any, Final, NamedTuple

from isthmus_bridge.base.limits import CODES_KEPT_MAX

__all__ = ["Code", "Import", "read"]

#: How many of these there are depends on the layout of the source.
_FILLERS: Final = frozenset({"NOP", "EXTENDED_ARG", "NOT_TAKEN"})
_GLOBAL_LOADS: Final = frozenset({"LOAD_GLOBAL", "LOAD_NAME", "LOAD_FROM_DICT_OR_GLOBALS"})
_ATTRIBUTE_LOADS: Final = frozenset({"LOAD_ATTR", "LOAD_METHOD"})
_JUMPS: Final = frozenset({*dis.hasjrel, *dis.hasjabs})
_VARIABLES: Final = frozenset({*dis.haslocal, *dis.hasfree})
#: Generators, coroutines, `*args` and `**kwargs`.
_FLAGS: Final = 0x2AC


class Import(NamedTuple):
    """An `import` statement inside a function."""

    module: str
    level: int
    names: tuple[str, ...]
    """What follows `from module import`."""
    variables: tuple[str, ...]
    """The variables that it sets."""


class Code(NamedTuple):
    """A code object, together with those inside it."""

    digest: bytes
    globals: tuple[str, ...]
    assigned: frozenset[str]
    """The globals that it sets."""
    uses: dict[str, set[tuple[str, ...]]]
    """The chains of attributes that follow each variable. An empty one means any other use."""
    imports: tuple[Import, ...]
    attributes: frozenset[str]
    """All that it reads, of any object."""
    computed: frozenset[str]
    """Those that are not just called with constants."""
    texts: frozenset[str]


_known: dict[int, tuple[types.CodeType, Code]] = {}


def read(code: types.CodeType) -> Code:
    """Analyse a code object, once."""
    found = _known.get(id(code))
    if found is None:
        if len(_known) >= CODES_KEPT_MAX:
            _known.clear()
        found = _known[id(code)] = code, _read(code)
    return found[1]


class _Step(NamedTuple):
    name: str
    value: Any
    offset: int
    opcode: int


def _steps(code: types.CodeType) -> list[_Step]:
    steps: list[_Step] = []
    for one in dis.get_instructions(code):
        if one.opname in _FILLERS:
            continue
        if one.opname == "STORE_NAME" and one.argval == "__firstlineno__":
            steps.pop()
        elif isinstance(one.argval, tuple) and one.opcode in _VARIABLES:
            # Two steps become one only if they are on the same line.
            first, *second = one.opname.replace("_BORROW", "").split("_FAST")[:2]
            for verb, variable in zip((first, *second), one.argval, strict=True):
                steps.append(_Step(f"{verb.strip('_')}_FAST", variable, one.offset, one.opcode))
        else:
            steps.append(_Step(one.opname.replace("_BORROW", ""), _argument(one), one.offset, one.opcode))
    return steps


def _argument(one: dis.Instruction) -> Any:
    if one.opname == "KW_NAMES" and one.argval is dis.UNKNOWN:  # type: ignore[attr-defined,unused-ignore]
        return one.arg
    return one.argval


def _read(code: types.CodeType) -> Code:
    steps = _steps(code)
    inner = [read(step.value) for step in steps if isinstance(step.value, types.CodeType)]
    names = {step.value for step in steps if step.name in _GLOBAL_LOADS}
    assigned = {step.value for step in steps if step.name == "STORE_GLOBAL"}
    uses: dict[str, set[tuple[str, ...]]] = {}
    imports = []
    for place, step in enumerate(steps):
        if step.name in _GLOBAL_LOADS or (step.opcode in _VARIABLES and _is_read(step)):
            end = place + 1
            while steps[end].name in _ATTRIBUTE_LOADS:
                end += 1
            uses.setdefault(step.value, set()).add(tuple(one.value for one in steps[place + 1 : end]))
        elif step.name == "IMPORT_NAME":
            imports.append(_import(steps, place))
    for one in inner:
        names.update(one.globals)
        assigned.update(one.assigned)
        imports += one.imports
        for name, chains in one.uses.items():
            uses.setdefault(name, set()).update(chains)
    loads = [(place, step.value) for place, step in enumerate(steps) if step.name in _ATTRIBUTE_LOADS]
    computed = frozenset(name for place, name in loads if not _is_constant_call(steps, place + 1))
    constants = [
        code.co_consts[step.value] if step.name == "KW_NAMES" and isinstance(step.value, int) else step.value
        for step in steps
        if step.opcode in dis.hasconst
    ]
    return Code(
        _digest(code, steps),
        tuple(sorted(names)),
        frozenset(assigned),
        uses,
        tuple(imports),
        frozenset(name for _, name in loads).union(*(one.attributes for one in inner)),
        computed.union(*(one.computed for one in inner)),
        frozenset(_texts(constants)).union(*(one.texts for one in inner)),
    )


def _is_constant_call(steps: list[_Step], place: int) -> bool:
    while steps[place].name in {"LOAD_CONST", "KW_NAMES", "PUSH_NULL"}:
        place += 1
    return "CALL" in steps[place].name


def _texts(constants: Iterable[Any]) -> Iterator[str]:
    for value in constants:
        if isinstance(value, str):
            yield value
        elif isinstance(value, (tuple, frozenset)):
            yield from _texts(value)


def _is_read(step: _Step) -> bool:
    return step.name.startswith("LOAD") and step.name != "LOAD_CLOSURE"


def _import(steps: list[_Step], place: int) -> Import:
    names = steps[place - 1].value or ()
    stores = (step.value for step in steps[place:] if step.name.startswith("STORE"))
    variables = tuple(variable for _, variable in zip(names or [None], stores, strict=False))
    return Import(steps[place].value, steps[place - 2].value, names, variables)


def _digest(code: types.CodeType, steps: list[_Step]) -> bytes:
    offsets = [step.offset for step in steps]

    def place(offset: int) -> int:
        return bisect.bisect_left(offsets, offset)

    def operand(step: _Step) -> Any:
        if step.opcode in _JUMPS:
            return place(step.value)
        is_index = step.name == "KW_NAMES" and isinstance(step.value, int)
        return _constant(code.co_consts[step.value] if is_index else step.value)

    handlers = [
        (place(entry.start), place(entry.end), place(entry.target), entry.depth)
        for entry in getattr(dis.Bytecode(code), "exception_entries", ())
    ]
    head = code.co_argcount, code.co_posonlyargcount, code.co_kwonlyargcount, code.co_flags & _FLAGS
    body = [(step.name, operand(step)) for step in steps]
    return hashlib.sha256(marshal.dumps((head, code.co_varnames, body, handlers), 2)).digest()


def _constant(value: Any) -> Any:
    if isinstance(value, types.CodeType):
        return [read(value).digest]
    if isinstance(value, tuple):
        return tuple(map(_constant, value))
    if isinstance(value, frozenset):
        return {"set": sorted(marshal.dumps(_constant(item), 2) for item in value)}
    if isinstance(value, (bool, int, float, complex, str, bytes)) or value is None:
        return value
    return {"other": repr(value)}
