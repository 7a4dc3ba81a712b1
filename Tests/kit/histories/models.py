"""What one key does when its operations run one after the other."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple

from .history import Operation

REFUSED = object()
UNSEEN = "a value that nobody read"


class Model(NamedTuple):
    """`step(state, operation)` is the next state, or `REFUSED` if the result contradicts the state.

    A key begins as None, and states are hashable. A loss is a step like any other. `simplify` may rewrite the
    operations of a key in a way that keeps the verdict.
    """

    step: Callable[[Any, Operation], Any]
    simplify: Callable[[list[Operation]], list[Operation]] = list


def _register(state: Any, op: Operation) -> Any:
    kind, result = op.op, op.result
    if kind == "get":
        return state if state == result else REFUSED
    if kind == "put":
        return op.value
    if kind == "cas":
        matches = state == op.expected
        return REFUSED if result is (not matches) else op.value if matches else state
    if kind == "increment":
        total = (state or 0) + op.amount
        return total if result is None or result == total else REFUSED
    return REFUSED if result is (state is None) else None


def _merge_unseen(ops: list[Operation]) -> list[Operation]:
    """Unknown writes of values that nothing mentions are interchangeable, so they get the same value."""
    if any(op.op == "increment" for op in ops):
        return ops
    seen = {op.result for op in ops if op.op == "get"} | {op.expected for op in ops} | {None}
    return [op._replace(value=UNSEEN) if op.end is None and op.value not in seen else op for op in ops]


def _text(state: Any, op: Operation) -> Any:
    if op.op == "get":
        return state if (state or "") == (op.result or "") else REFUSED
    return (state or "") + op.value if op.op == "append" else op.value


def uses_text(history: list[Operation]) -> bool:
    """Whether the history is one of strings. Raises ValueError if it mixes them with integers."""
    text = any(op.op == "append" or str in (type(op.value), type(op.result)) for op in history)
    for op in history if text else ():
        if op.op not in ("get", "put", "append") or int in (type(op.value), type(op.result)):
            raise ValueError(f"a history of strings has only get, put and append of strings: {op}")
    return text


REGISTER = Model(_register, _merge_unseen)
"""Integers with get, put, delete, cas and increment."""

TEXT = Model(_text)
"""Strings with get, put and append. An absent key is the empty string."""
