"""Makes pieces of files that every worker can count, wherever the files are."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from isthmus_bridge.runtime.files.listing import files_of

from .._client.current_client import choose_client
from .._native.tasks import stopping
from .._services.places.finding import Source, locate
from ._counting import view_of
from ._parquet import pieces_of
from ._pieces import Columns, Piece

if TYPE_CHECKING:
    from ..client import AnyClient


def sources_of(names: Sequence[str], client: AnyClient | None) -> dict[str, Source]:
    """Without a client, the files can only be here."""
    if (view := choose_client(client, "open")) is None:
        return {name: Source(name, files_of(name)) for name in names}
    return locate(view.client, "viz.read", names)


def pieces_in(source: Source, columns: Columns, rows: int, client: AnyClient | None) -> Iterator[Piece]:
    """Files that some worker lacks are read once, and their tables are kept in the cluster."""
    groups = source.peek(pieces_of, source.files, columns.named, rows)
    if source.is_everywhere:
        yield from (Piece(one, columns, is_file=True) for one in groups)
        return
    arguments = columns.named, columns.by
    with stopping() as futures:
        begun = [source.submit(one.table, *arguments) for one in groups]
        futures.extend(future for future in begun if future is not None)
        for one, future in zip(groups, begun, strict=True):
            table = source.settled(future, one.table, *arguments)
            if table is None:
                table = view_of(choose_client(client, "embedded"), "put").put(one.table(*arguments))
            # Waiting bounds what this process holds.
            if (error := table.exception()) is not None:
                raise error
            yield Piece(table, columns)
