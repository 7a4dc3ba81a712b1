"""Encodes tasks with small pickled arguments, which are most tasks, with a single call of `struct`.

The result is the same as that of `client_records.submit`, which encodes any task.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Sequence
from struct import Struct
from typing import Final

from .wire import FORM_INLINE, KIND_PYTHON, PICKLE, RECORD_HEADER_BYTES, SUBMIT

#: Packs type, flags, attachments and length of the record; sequence, function, options, number of
#: dependencies, kind, and zeros; codec, form, buffers and length of the arguments, which follow.
pack_submit: Final = Struct("<BBHIQIIIBBHBBHI").pack
#: The size of the record's body without the arguments.
BODY_BYTES: Final = Struct("<BBHIQIIIBBHBBHI").size - RECORD_HEADER_BYTES


@functools.cache
def _packer(dependencies: int) -> Callable[..., bytes]:
    """Like `pack_submit`, with the sequence numbers of the dependencies before the arguments."""
    return Struct(f"<BBHIQIIIBBH{dependencies}QBBHI").pack


def linked_submit(
    sequence: int, function: int, options: int, dependencies: Sequence[int], arguments: bytes
) -> bytes:
    """Encode a task whose arguments contain the values of other tasks."""
    links, count = len(dependencies), len(arguments)
    head = _packer(links)(
        SUBMIT, 0, 0, BODY_BYTES + 8 * links + count, sequence, function, options, links, KIND_PYTHON, 0, 0,
        *dependencies, PICKLE, FORM_INLINE, 0, count,
    )  # fmt: skip
    return head + arguments
