"""The Hypergraph Interchange Format: one JSON object with lists of incidences, nodes and edges."""

from __future__ import annotations

import datetime as dt
import json
import math
import re
import sys
from collections import Counter
from collections.abc import Iterator, Mapping
from typing import Any, Final

import numpy as np
import pyarrow as pa

from .._files.columns import shown
from .._files.errors import GraphFileError
from .._files.limits import EXACT_FLOAT_MAX
from .data import DIRECTIONS, NETWORK_TYPES, Details, HypergraphData, Kind, assemble, mentions

#: For each list: the fields that its records must have, and those that they may have.
_FIELDS: Final = {
    "incidences": (("edge", "node"), ("weight", "direction", "attrs")),
    "nodes": (("node",), ("weight", "attrs")),
    "edges": (("edge",), ("weight", "attrs")),
}
_TOP: Final = ("network-type", "metadata", *_FIELDS)
_BETWEEN_VALUES: Final = re.compile(r"[\s,:]*")
_ENCODER: Final = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"))


class _Invalid(Exception):
    """`path` has the keys and positions that lead to the wrong value."""

    def __init__(self, cause: str, *path: str | int) -> None:
        self.cause, self.path = cause, path

    def __str__(self) -> str:
        steps = "".join(f"[{step}]" if isinstance(step, int) else f".{step}" for step in self.path)
        return f"at {steps.removeprefix('.') or 'the top level'}, {self.cause}"


class _Ambiguous(dict[str, Any]):
    """An object that has the key `repeated` twice. `json` alone would silently drop the first value."""

    repeated: str


def _object(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    found = dict(pairs)
    if len(found) == len(pairs):
        return found
    ambiguous = _Ambiguous(found)
    ambiguous.repeated = Counter(key for key, _ in pairs).most_common(1)[0][0]
    return ambiguous


def _spelled(value: object) -> str:
    """A value as the file has it, or its kind."""
    if isinstance(value, (dict, list)):
        return "a list" if isinstance(value, list) else "an object"
    return shown(value) if isinstance(value, str) else json.dumps(value)


def _check_object(value: object, *path: str | int) -> None:
    if isinstance(value, _Ambiguous):
        raise _Invalid(f"the field {shown(value.repeated)} is given twice", *path)
    if not isinstance(value, dict):
        raise _Invalid(f"the value must be an object, not {_spelled(value)}", *path)


def _check_fields(record: Any, required: tuple[str, ...], allowed: tuple[str, ...], place: str) -> None:
    _check_object(record)
    for name in required:
        if name not in record:
            raise _Invalid(f"the field {name!r} is missing")
    for name in record:
        if name not in allowed:
            known = ", ".join(allowed)
            raise _Invalid(f"HIF has no such field, only {known}. Other values belong in {place!r}", name)


def _check_record(record: Any, required: tuple[str, ...], allowed: tuple[str, ...]) -> None:
    _check_fields(record, required, allowed, "attrs")
    for name in required:
        value = record[name]
        if type(value) is float and value.is_integer() and abs(value) <= EXACT_FLOAT_MAX:
            # JSON Schema counts 2.0 as an integer.
            record[name] = int(value)
        elif type(value) not in (int, str):
            raise _Invalid(f"an id must be an integer or a text, not {_spelled(value)}", name)
    if len(record) == len(required):
        return
    weight, direction = record.get("weight", 0), record.get("direction", "head")
    if type(weight) not in (int, float) or not abs(weight) <= sys.float_info.max:
        raise _Invalid(f"the value must be a finite number, not {_spelled(weight)}", "weight")
    if direction not in ("head", "tail"):
        raise _Invalid(f"the value must be 'head' or 'tail', not {_spelled(direction)}", "direction")
    _check_object(record.get("attrs", {}), "attrs")


def _records(document: Any) -> list[dict[str, Any]]:
    """Check a document, and return the records of all its lists."""
    _check_fields(document, ("incidences",), _TOP, "metadata")
    if (kind := document.get("network-type", "undirected")) not in NETWORK_TYPES:
        known = ", ".join(map(repr, NETWORK_TYPES))
        raise _Invalid(f"the value must be one of {known}, not {_spelled(kind)}", "network-type")
    _check_object(document.get("metadata", {}), "metadata")
    found = []
    for name, (required, optional) in _FIELDS.items():
        records, allowed = document.get(name, []), required + optional
        if not isinstance(records, list):
            raise _Invalid(f"the value must be a list, not {_spelled(records)}", name)
        for position, record in enumerate(records):
            try:
                _check_record(record, required, allowed)
            except _Invalid as error:
                raise _Invalid(error.cause, name, position, *error.path) from None
        found += records
    return found


def _offset(text: str, path: tuple[str | int, ...]) -> int:
    """Where the value at `path` begins. The parser keeps no positions, so the text is walked again."""
    decoder = json.JSONDecoder()

    def skip(at: int) -> int:
        between = _BETWEEN_VALUES.match(text, at)
        return between.end() if between else at

    at = skip(0)
    for step in path:
        at = skip(at + 1)
        for _ in range(step if isinstance(step, int) else 0):
            at = skip(decoder.raw_decode(text, at)[1])
        while isinstance(step, str):
            key, end = decoder.raw_decode(text, at)
            at = skip(end)
            if key == step:
                break
            at = skip(decoder.raw_decode(text, at)[1])
    return at


def as_json(value: object) -> str:
    """The JSON text of a value. Half of a surrogate pair, which UTF-8 cannot hold, stays an escape."""
    return _ENCODER.encode(value).encode("utf-8", "backslashreplace").decode()


def _hypergraph(document: dict[str, Any], records: list[dict[str, Any]]) -> HypergraphData:
    edges, nodes = (
        mentions(
            [record[role] for record in records if role in record],
            np.array([role in record for record in records], np.bool_),
            role,
        )
        for role in ("edge", "node")
    )
    used: set[str] = set().union(*records)
    found: dict[str, Any] = {"network_type": document.get("network-type", "undirected")}
    if "weight" in used:
        found["weights"] = np.array([record.get("weight", math.nan) for record in records], np.float64)
    if "direction" in used:
        found["directions"] = np.array([DIRECTIONS.get(r.get("direction", ""), 0) for r in records], np.int8)
    if "attrs" in used:
        texts = [as_json(record["attrs"]) if "attrs" in record else None for record in records]
        found["attrs"] = pa.array(texts, pa.large_string())
    if "metadata" in document:
        found["metadata"] = as_json(document["metadata"])
    return assemble(edges, nodes, Details(**found))


def parse(content: bytes, name: str | None) -> HypergraphData:
    """The hypergraph of a document. `name` is that of its file, if it has one."""
    line = None
    try:
        text = content.decode(json.detect_encoding(content))
        if not text.strip():
            raise ValueError('it is empty, but the least HIF is {"incidences": []}')
        document = json.loads(text, object_pairs_hook=_object)
        return _hypergraph(document, _records(document))
    except UnicodeDecodeError as error:
        line, cause = content.count(b"\n", 0, error.start) + 1, "this is not UTF-8. Save it as that"
    except json.JSONDecodeError as error:
        line, cause = error.lineno, f"this is not JSON at column {error.colno}: {error.msg}"
    except _Invalid as error:
        line, cause = text.count("\n", 0, _offset(text, error.path)) + 1, str(error)
    except RecursionError:
        cause = "its values are nested too deeply"
    except ValueError as error:
        cause = str(error)
    raise ValueError(cause) if name is None else GraphFileError(name, line, cause)


def encoded(document: Mapping[str, Any]) -> bytes:
    """A document in memory as a file would have it."""
    return json.dumps(dict(document), default=_plain).encode()


def _plain(value: Any) -> Any:
    """JSON for a value of NumPy or of a table."""
    if isinstance(value, (np.generic, np.ndarray)):
        return value.tolist()
    if isinstance(value, (set, frozenset)):
        return list(value)
    return value.isoformat() if isinstance(value, (dt.date, dt.time)) else str(value)


def _attributes(details: Details, count: int) -> list[dict[str, Any] | None]:
    """For each record."""
    texts = [None] * count if details.attrs is None else details.attrs.to_pylist()
    found = [None if text is None else json.loads(text) for text in texts]
    for name, column in details.columns.items():
        for row, value in enumerate(column.to_pylist()):
            if value is None or (isinstance(value, float) and math.isnan(value)):
                continue
            record = found[row] = found[row] or {}
            # JSON has no infinity.
            record[name] = str(value) if isinstance(value, float) and math.isinf(value) else value
    return found


def attributes(data: HypergraphData, kind: Kind) -> dict[Any, dict[str, Any]]:
    """The attributes of each edge or node. Of several records for one, later ones take precedence."""
    data = data.seen_from(kind)
    found: list[dict[str, Any]] = [{} for _ in range(data.edges.ids.count)]
    values = _attributes(data.details, len(data.edges.numbers))
    for row in np.flatnonzero(data.nodes.numbers < 0).tolist():
        found[data.edges.numbers[row]].update(values[row] or {})
    return dict(zip(data.edges.ids.as_list(), found, strict=True))


def _written_records(data: HypergraphData) -> Iterator[dict[str, Any]]:
    details, count = data.details, len(data.edges.numbers)
    fields: dict[str, list[Any]] = {}
    for role, (ids, numbers) in (("edge", data.edges), ("node", data.nodes)):
        # The number -1 finds the None.
        fields[role] = list(map([*ids.as_list(), None].__getitem__, numbers.tolist()))
    if details.weights is not None:
        fields["weight"] = [None if math.isnan(weight) else weight for weight in details.weights.tolist()]
    if details.directions is not None:
        names = {code: name for name, code in DIRECTIONS.items()}
        fields["direction"] = list(map(names.get, details.directions.tolist()))
    fields["attrs"] = _attributes(details, count)
    for values in zip(*fields.values(), strict=True):
        yield {name: value for name, value in zip(fields, values, strict=True) if value is not None}


def written(data: HypergraphData) -> bytes:
    """The document of a hypergraph, with a line for each record."""
    encoder = json.JSONEncoder(ensure_ascii=False, default=_plain)
    lists: dict[str, list[str]] = {"nodes": [], "edges": [], "incidences": []}
    for record in _written_records(data):
        name = "nodes" if "edge" not in record else "edges" if "node" not in record else "incidences"
        lists[name].append("\n    " + encoder.encode(record))
    parts = [f'"network-type": "{data.details.network_type}"']
    if data.details.metadata is not None:
        parts.append(f'"metadata": {data.details.metadata}')
    parts += [
        f'"{name}": [{",".join(rows)}\n  ]' for name, rows in lists.items() if rows or name == "incidences"
    ]
    return ("{\n  " + ",\n  ".join(parts) + "\n}\n").encode("utf-8", "backslashreplace")
