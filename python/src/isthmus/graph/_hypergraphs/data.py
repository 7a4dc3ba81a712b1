"""A hypergraph as it lies in the object store.

It keeps the records from which it was made, so that it can be written again without loss. A record with an
edge and a node is an incidence; one with only a node or only an edge describes that node or edge.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from typing import Any, Final, Literal, NamedTuple

import numpy as np
import pyarrow as pa
from numpy.typing import NDArray

from .._data import Csr, Floats, Nodes
from .._files.assembly import stored_ids
from .._files.numbering import number
from .._files.typed import BadValue, ids_of
from .._ids import Ids
from .._kernels.hypergraphs import incidence_rows
from .._notes import Note

Kind = Literal["edges", "nodes"]
Direction = Literal["head", "tail"]
#: Directions as they are stored. The dual negates them, and 0 is none.
DIRECTIONS: Final = {"head": 1, "tail": -1}
NETWORK_TYPES: Final = ("undirected", "directed", "asc")


class Mentions(NamedTuple):
    """The edges or the nodes of the records."""

    ids: Ids
    #: For each record: a position in `ids`, or -1.
    numbers: Nodes


@dataclass(frozen=True, eq=False)
class Details:
    """What the records say beside their ids. Each array has a value for every record."""

    #: NaN where there is none.
    weights: Floats | None = None
    directions: NDArray[np.int8] | None = None
    #: The JSON text of an object, or null.
    attrs: pa.Array | None = None
    #: Further attributes, which were columns of a table.
    columns: dict[str, pa.Array] = field(default_factory=dict)
    network_type: str = "undirected"
    #: The JSON text of an object.
    metadata: str | None = None
    notes: tuple[Note, ...] = ()


@dataclass(frozen=True, eq=False)
class HypergraphData:
    """The records, and the incidences without repeats in both orders."""

    edges: Mentions
    nodes: Mentions
    #: The nodes of each edge.
    members: Csr
    #: The edges of each node.
    memberships: Csr
    details: Details

    def seen_from(self, kind: Kind) -> HypergraphData:
        """For "nodes", the two kinds change places. Nothing is copied, and directions stay as they are."""
        if kind == "edges":
            return self
        return HypergraphData(self.nodes, self.edges, self.memberships, self.members, self.details)

    def is_incidence(self) -> NDArray[np.bool_]:
        """For each record, whether it has both an edge and a node."""
        return (self.edges.numbers >= 0) & (self.nodes.numbers >= 0)


def assemble(edges: Mentions, nodes: Mentions, details: Details) -> HypergraphData:
    """The hypergraph of these records."""
    both = (edges.numbers >= 0) & (nodes.numbers >= 0)
    rows = incidence_rows(edges.numbers[both], nodes.numbers[both], edges.ids.count, nodes.ids.count)
    return HypergraphData(edges, nodes, *rows, details)


def dual(data: HypergraphData) -> HypergraphData:
    """Edges become nodes. An incidence keeps its arrow, so heads and tails change places too."""
    directions, network_type = data.details.directions, data.details.network_type
    details = replace(
        data.details,
        directions=None if directions is None else -directions,
        # The dual of a simplicial complex is none.
        network_type="undirected" if network_type == "asc" else network_type,
    )
    return replace(data.seen_from("nodes"), details=details)


def _numbered(values: pa.Array | list[Any], role: str) -> tuple[Ids, Nodes]:
    if isinstance(values, list):
        kinds = set(map(type, values))
        try:
            values = ids_of(values, role) if len(kinds) < 2 else values
        except BadValue:
            pass  # The integers need more than 64 bits.
        except UnicodeEncodeError as error:
            raise BadValue(None, f"the {role} {error.object!r} has half of a surrogate pair") from None
    if isinstance(values, list):
        labels = sorted(set(values), key=lambda label: (isinstance(label, str), label))
        places = {label: place for place, label in enumerate(labels)}
        return Ids(len(labels), labels=labels), np.array([places[value] for value in values], np.int32)
    ids, numbers = number([ids_of(values, role)])
    return Ids(len(ids), stored_ids(ids)), numbers


def mentions(values: pa.Array | list[Any], is_given: NDArray[np.bool_], role: str) -> Mentions:
    """Number the ids of the records for which `is_given` is true. A list has only `int` and `str`."""
    try:
        ids, given = _numbered(values, role)
    except BadValue as error:
        row = None if error.row is None else int(np.flatnonzero(is_given)[error.row])
        raise BadValue(row, error.cause) from None
    numbers = np.full(len(is_given), -1, np.int32)
    numbers[is_given] = given
    return Mentions(ids, numbers)
