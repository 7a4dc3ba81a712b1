"""A row of the table that compares the clients."""

from typing import NamedTuple


class Row(NamedTuple):
    """The names of one feature in both clients."""

    what: str
    python: str = ""
    swift: str = ""
    remark: str = ""
