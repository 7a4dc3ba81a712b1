"""The modules of source texts that Swift has submitted."""

from __future__ import annotations

import pickle
import re
import struct
import sys
from types import ModuleType
from typing import Final

from isthmus_bridge.base.limits import SOURCE_MODULES_MAX

__all__ = ["included", "is_source", "load"]

_PREFIX: Final = "isthmus_source_"

#: By the name of a module, oldest first: the module, and the opcodes with which a pickle loads it.
_loaded: Final[dict[str, tuple[ModuleType, bytes]]] = {}
#: The entries that this module has made in `linecache`, which drops none itself; oldest first.
_filenames: Final[dict[str, None]] = {}


def load(source: str, name: str) -> ModuleType:
    """Execute a source in a module of its own, once per source. Tracebacks show `name`."""
    import hashlib
    import linecache

    title = _PREFIX + hashlib.blake2b(source.encode(), digest_size=16).hexdigest()
    if title in _loaded:
        return _loaded[title][0]
    module = ModuleType(title, "Source text that was submitted as a task's function.")
    filename = f"<isthmus source of {name}>"
    linecache.cache[filename] = (len(source), None, source.splitlines(keepends=True), filename)
    _filenames[filename] = _filenames.pop(filename, None)
    for old in list(_filenames)[:-SOURCE_MODULES_MAX]:
        _filenames.pop(old, None)
        linecache.cache.pop(old, None)
    # The module must be importable while its source is executed, because dataclasses and pickle look it up.
    sys.modules[title] = module
    try:
        exec(compile(source, filename, "exec"), module.__dict__)
    except BaseException:
        del sys.modules[title]
        raise
    if len(_loaded) >= SOURCE_MODULES_MAX:
        oldest = next(iter(_loaded))
        del _loaded[oldest]
        sys.modules.pop(oldest, None)
    _loaded[title] = module, _opcodes(source, name)
    return module


def is_source(module: str) -> bool:
    """Whether this is the name of such a module, which no other process can import."""
    return module in _loaded


def _opcodes(*arguments: str) -> bytes:
    """A call of `load` that leaves the stack and the memo empty, so that any pickle can follow."""
    texts = b"".join(
        pickle.BINUNICODE + struct.pack("<I", len(text)) + text for text in map(str.encode, arguments)
    )
    return pickle.GLOBAL + f"{__name__}\nload\n".encode() + texts + pickle.TUPLE2 + pickle.REDUCE + pickle.POP


def included(data: bytes) -> bytes:
    """Let a pickle first load the sources whose classes and functions it names.

    Pickling them by value would make other classes than those that the source has in the reading executor.
    """
    if not _loaded:
        return data
    titles = {title.decode() for title in re.findall(_PREFIX.encode() + rb"[0-9a-f]{32}", data)}
    return b"".join(_loaded[title][1] for title in sorted(titles) if title in _loaded) + data
