"""Calls a function as the top level of the main module would.

`DataFrame.query`, formulas, DuckDB and `namedtuple` read the variables of their caller's frame. Those must be
the names that `python.exec` has defined, and not the bridge's.
"""

from __future__ import annotations
import __future__

import inspect
import sys
from types import CodeType, FunctionType
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Sequence


def call(function: Any, args: Sequence[Any], kwargs: dict[str, Any]) -> Any:
    """Call the function from a frame whose global and local variables are those of the main module."""
    cells = (lambda: function(*args, **kwargs)).__closure__
    try:
        return FunctionType(_LINE, sys.modules["__main__"].__dict__, None, None, cells)()
    except TypeError as error:
        # `tasks.missing_libraries` looks in the last frame for the function that has refused its arguments.
        if (own := error.__traceback__) and own.tb_next:
            own.tb_next = own.tb_next.tb_next
        raise


def _as_top_level(code: CodeType) -> CodeType:
    # Like a class body, code without the first two flags does not show its free variables. `eval` and
    # `compile` would inherit the third.
    flags = inspect.CO_OPTIMIZED | inspect.CO_NEWLOCALS | __future__.annotations.compiler_flag
    return code.replace(co_flags=code.co_flags & ~flags, co_name="<module>")


_LINE = _as_top_level(next(one for one in call.__code__.co_consts if type(one) is CodeType))
"""The code of the lambda in `call`."""
