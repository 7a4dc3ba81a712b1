"""The ways in which code refers to other code, and those that cannot be followed."""

from __future__ import annotations

import importlib.util
import re
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from isthmus_bridge.tasks.cached.bytecode import Code

Chain = tuple[str, ...]
Use = tuple[str, Chain]
"""A module, and the attributes that follow it. Without any, it is the whole module."""

#: In the place of attributes: the module is only imported.
IMPORTED: Final[Chain] = ("",)
#: In the place of a module: any code of the process may run, docstrings are read, a text may name code.
ANYTHING: Final = "<anything>"
DOCSTRINGS: Final = "<docstrings>"
TEXT: Final = "<text>"
#: Likewise: other executors may run a part of the call.
ELSEWHERE: Final = "<elsewhere>"
#: Likewise: it matters which modules exist, and a text may name a file.
DISCOVERS: Final = "<discovers>"
FILE: Final = "<file>"

_OPEN_BUILTINS: Final = frozenset({"eval", "exec", "__import__", "__builtins__"})
_OPEN_ATTRIBUTES: Final = frozenset(
    {"__subclasses__", "__globals__", "f_globals", "f_locals", "import_module", "exec_module", "read_pickle"}
)
#: What finds code by a name that is data. A pickle has such names.
_OPEN_FUNCTIONS: Final = re.compile(
    r"(sys\.(modules|_getframe)|builtins\.(eval|exec|globals|__import__)|gc\.get_\w+|pkgutil|pydoc|runpy"
    r"|shelve|importlib\.(import_module|__import__|reload|metadata\.entry_points)|inspect\.(stack|getmodule)"
    r"|(_?pickle|cloudpickle|dill|joblib|torch)\.(.*\.)?(loads?|Unpickler)|yaml\.(unsafe_|full_)?load"
    r"|.*\.(load_module|import_string|instantiate|read_pickle))(\..*)?"
)
_IMPORTING: Final = frozenset(
    {"__import__", "import_module", "exec_module", "find_spec", "iter_modules", "walk_packages"}
)
_FILE: Final = re.compile(r"[^\n]{1,255}\.[A-Za-z]\w{0,9}")
_DELEGATING: Final = re.compile(r"isthmus\.(.*\.)?(get_client|Client|joblib|ticket)(\..*)?")
#: These evaluate a text with the variables of their caller.
EVALUATING_METHODS: Final = frozenset({"query", "eval", "sql", "from_formula"})
EVALUATING_LIBRARIES: Final = ("numexpr.", "patsy.", "formulaic.", "duckdb.", "statsmodels.formula.")
_REFERENCE: Final = re.compile(r"[^\W\d]\w*(?:[.:][^\W\d]\w*)+")
_WORD: Final = re.compile(r"(@?)([^\W\d]\w*(?:\.\w+)*)(\(?)")


class Alias(NamedTuple):
    """What an import loads, the variable that it sets, and to what. The variable of a star is "*"."""

    module: str
    variable: str
    value: Use


def aliases(code: Code, package: str | None) -> Iterator[Alias]:
    """The imports of this code."""
    for one in code.imports:
        try:
            module = importlib.util.resolve_name("." * one.level + one.module, package)
        except ImportError:
            continue
        if one.names == ("*",):
            yield Alias(module, "*", (module, ()))
        elif one.names:
            for name, variable in zip(one.names, one.variables, strict=False):
                yield Alias(module, variable, (module, (name,)))
        else:
            top = module.partition(".")[0]
            yield from (Alias(module, name, (top if name == top else module, ())) for name in one.variables)


def uses(code: Code, imports: Iterable[Alias], exported: Iterable[str] = ()) -> Iterator[Use]:
    """What the code uses beside its own globals. Other code says how it uses the `exported` variables."""
    for module, variable, (start, chain) in imports:
        yield module, (*chain, *IMPORTED)
        # What a class imports is used as an attribute.
        for rest in code.uses.get(variable) or (() if variable in exported else [()]):
            yield start, chain + rest
    is_open = _OPEN_BUILTINS.intersection(code.globals) or _OPEN_ATTRIBUTES & code.attributes
    if is_open or not code.texts.isdisjoint({"allow_pickle", *_OPEN_ATTRIBUTES}):
        yield ANYTHING, ()
    if not {"__doc__", "getdoc"}.isdisjoint([*code.attributes, *code.globals, *code.texts]):
        yield DOCSTRINGS, ()
    maps = any(chain[-1:] == ("map",) for name in code.globals for chain in code.uses[name])
    if maps or not code.attributes.isdisjoint({"submit", "submit_async", "map_async", "delayed"}):
        yield ELSEWHERE, ()
    yield from ((TEXT, (text,)) for text in code.texts if _REFERENCE.fullmatch(text))
    yield from ((FILE, (text.rpartition("/")[2],)) for text in code.texts if _FILE.fullmatch(text))
    if not _IMPORTING.isdisjoint([*code.uses, *code.attributes]):
        yield DISCOVERS, ()


def of_library(module: str, chain: Chain) -> list[Use]:
    """Where this part of a library leads."""
    name = ".".join((module, *chain))
    rules = (ANYTHING, _OPEN_FUNCTIONS), (ELSEWHERE, _DELEGATING)
    return [(found, ()) for found, rule in rules if rule.fullmatch(name)]


def lists_globals(code: Code) -> bool:
    """Whether it gets at its globals as a whole."""
    return not {"globals", "eval", "exec", "__globals__", "f_globals"}.isdisjoint(
        [*code.globals, *code.attributes]
    )


def evaluates(code: Code) -> bool:
    """Whether it may let a library evaluate a text that is not written in the call."""
    return not EVALUATING_METHODS.isdisjoint(code.computed)


def words(texts: Iterable[str]) -> Iterator[tuple[Chain, bool]]:
    """The names in texts, each with whether it is written like code: `@LIMIT` or `scale(`."""
    for text in texts:
        for before, word, after in _WORD.findall(text):
            yield tuple(word.split(".")), bool(before or after)
