"""`eventual`: no value comes from nowhere, and the replicas converge. A key's values must be unique."""

from __future__ import annotations

from .history import Operation, by_key, listing


def check_eventual(history: list[Operation]) -> str | None:
    """None if gets return misses or written values, and final gets agree on a possible last write."""
    for op in history:
        if op.op not in ("get", "put", "delete", "lose"):
            raise ValueError(f"an eventual history has only get, put and delete: {op}")
    return next(filter(None, map(_check_key, by_key(history).values())), None)


def _check_key(ops: list[Operation]) -> str | None:
    puts: dict[int, Operation] = {}
    for op in ops:
        if op.op == "put" and puts.setdefault(op.value, op) is not op:
            raise ValueError(listing("values must be unique", [puts[op.value], op]))
    gets = [op for op in ops if op.op == "get"]
    for get in gets:
        if get.result is not None and (get.result not in puts or puts[get.result].start > get.end):
            return listing("a get returned a value that nobody had begun to write", [get])
    finals = list({get.result: get for get in gets if get.final}.values())
    if len(finals) != 1:
        return listing("the final gets disagree", finals) if finals else None
    final = finals[0]
    confirmed = [op for op in ops if op.op in ("put", "delete") and op.end is not None]
    if final.result is not None:
        sources = [puts[final.result]]
    elif any(op.op == "put" for op in confirmed):
        sources = [op for op in ops if op.op in ("delete", "lose")]
    else:
        return None
    if not sources:
        return listing("a confirmed put vanished without a delete or a loss", [confirmed[-1], final])
    last = {op.client: op for op in sorted(confirmed, key=lambda op: (op.start, op.end))}
    for op in sources:
        if (
            op.op == "lose"
            or op.end is None
            or (op.start, op.end) == (last[op.client].start, last[op.client].end)
        ):
            return None
    title = "the final state is that of a write which its own client overwrote"
    return listing(title, [sources[-1], last[sources[-1].client], final])
