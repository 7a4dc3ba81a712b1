"""A value that was computed after a miss must not undo a write that was confirmed during the computation.

The other checkers cannot see this, since to them such a value is a write like any other. Values are unique.
"""

from __future__ import annotations

from .history import Operation, by_key, listing


def check_fills(history: list[Operation]) -> str | None:
    """None if no computed value was stored although its key had been written since its miss."""
    for ops in by_key(history).values():
        read = {op.result for op in ops if op.op == "get"}
        writes = [op for op in ops if op.op != "lose" and op.end is not None and not op.only_reads]
        for fill in ops:
            if fill.missed is None or not (fill.result or fill.value in read):
                continue
            if undone := [op for op in writes if fill.missed < op.start and op.end < fill.start]:
                return listing(f"{fill} has missed at {fill.missed}, and undoes", undone)
    return None
