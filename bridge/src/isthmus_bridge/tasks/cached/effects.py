"""Proves that a statement does nothing at import but to set its names. Whatever is not known has effects."""

from __future__ import annotations

import re
from typing import Final

from isthmus_bridge.tasks.cached.mentions import Chain
from isthmus_bridge.tasks.cached.origins import Finder
from isthmus_bridge.tasks.cached.statements import BASE, Source, Statement

__all__ = ["PIPELINE", "STEP", "Effects"]

PIPELINE: Final = "isthmus.ml.Pipeline"
#: It registers a function, but only where the pipeline itself finds it.
STEP: Final = f"{PIPELINE}().step"
#: Functions, decorators and base classes that neither call nor register what they are given.
_HARMLESS: Final = re.compile(
    r"builtins\.(object|int|float|str|dict|list|set|frozenset|tuple|range|property|staticmethod|classmethod"
    r"|Exception|\w+Error)|functools\.(cache|lru_cache|cached_property|partial|total_ordering|singledispatch)"
    r"|dataclasses\.(dataclass|field)|contextlib\.(async)?contextmanager|abc\.(ABC|abstractmethod)"
    r"|typing\.([A-Z]\w+|final|overload|override)|enum\.(\w*Enum|\w*Flag|auto|unique)|collections\.namedtuple"
    r"|decimal\.Decimal|fractions\.Fraction|datetime\.(date|datetime|timedelta)|pathlib\.Path|re\.compile"
    r"|logging\.getLogger|threading\.R?Lock|numpy\.(array|arange|linspace|zeros|ones)|numba\.n?jit"
    r"|pydantic\.(BaseModel|Field)|sklearn\.base\.(BaseEstimator|\w+Mixin)"
    r"|torch\.(nn\.Module|utils\.data\.Dataset|no_grad|inference_mode)"
    rf"|isthmus\.(task|swift|command)|{re.escape(PIPELINE)}|{re.escape(STEP)}"
)
#: Imports may go in a circle.
_HOPS_MAX: Final = 32


class Effects:
    """Follows names through the imports of the user's modules."""

    def __init__(self, finder: Finder) -> None:
        self._finder = finder
        self._known: dict[Statement, bool] = {}

    def has_any(self, source: Source, statement: Statement) -> bool:
        """The effects of an imported module of the user are those of its own statements."""
        if statement not in self._known:
            self._known[statement] = True
            if statement.is_import:
                found = self._is_for_effects(source, statement)
            else:
                found = not all(self._is_harmless(source, *need) for need in source.needs(statement.node))
            self._known[statement] = found
        return self._known[statement]

    def _is_for_effects(self, source: Source, statement: Statement) -> bool:
        """A library that is imported and never named is there to change something."""
        for module, variable, _ in statement.imports:
            origin = self._finder.find(module)
            if origin is None or module == "__future__" or (origin.library and variable not in source.names):
                return True
        return False

    def _is_harmless(self, source: Source, chain: Chain, calls: int) -> bool:
        found = self.meaning(source, chain)
        if isinstance(found, str):
            return _HARMLESS.fullmatch(found) is not None
        if calls == BASE:
            return not found[1].notices_subclasses and not self.has_any(*found)
        return found[1].harmless_calls >= calls

    def meaning(self, source: Source, chain: Chain, hops: int = 0) -> str | tuple[Source, Statement]:
        """The full name in a library, or the user's definition. An empty text if that is not certain."""
        if not chain or hops > _HOPS_MAX:
            return ""
        if chain[0] not in source.binding and "*" not in source.binding:
            return ".".join(("builtins", *chain))
        statement = source.only(chain[0])
        if statement is None:
            return ""
        if statement.is_import and statement.imports:
            module, start = statement.imports[0].value
            return self._in_module(module, start + chain[1:], hops + 1)
        if len(chain) == 1:
            return source, statement
        is_step = chain[1:] == ("step",) and self.meaning(source, statement.maker, hops + 1) == PIPELINE
        return STEP if is_step else ""

    def _in_module(self, module: str, chain: Chain, hops: int) -> str | tuple[Source, Statement]:
        origin = self._finder.find(module)
        if origin is not None and origin.library is not None:
            return ".".join((module, *chain))
        if origin is None or origin.opaque or not chain:
            return ""
        if origin.source is not None and chain[0] in origin.source.binding:
            return self.meaning(origin.source, chain, hops)
        return self._in_module(f"{module}.{chain[0]}", chain[1:], hops)
