"""A script that leaves its work to Python's exit, and what it has written when that has gone well."""

from __future__ import annotations

import bz2
from pathlib import Path
from typing import Any

#: Not with gzip, whose files Python 3.12 and later lose in a script that has a function.
SCRIPT = """
import atexit, bz2, csv, ctypes, logging, logging.handlers, os, tempfile, threading, weakref
from concurrent.futures import ThreadPoolExecutor

def note(folder, name, text):
    with open(os.path.join(folder, name), "a") as file:
        file.write(text)

class Noting:
    def __init__(self, folder):
        self.folder, self.cycle, self.file = folder, self, open(os.path.join(folder, "held"), "w")
        self.file.write("held")

    def __del__(self):
        os.mkdir(os.path.join(self.folder, "deleted"))

def late(folder, text):
    threading.main_thread().join()
    note(folder, "order", text)

def begin(folder):
    global plain, packed, rows, temporary, noting, pool
    plain = open(os.path.join(folder, "plain"), "w")
    plain.write("two")
    packed = bz2.open(os.path.join(folder, "packed.bz2"), "wt")
    packed.write("packed")
    rows = csv.writer(open(os.path.join(folder, "rows"), "w"), lineterminator=";")
    rows.writerow([1, 2])
    temporary = tempfile.NamedTemporaryFile(dir=folder)
    noting = Noting(folder)
    target = logging.FileHandler(os.path.join(folder, "log"))
    logging.getLogger("unfinished").addHandler(logging.handlers.MemoryHandler(99, target=target))
    logging.getLogger("unfinished").warning("logged")
    libc = ctypes.CDLL(None)
    libc.fopen.restype = ctypes.c_void_p
    stream = ctypes.c_void_p(libc.fopen(os.path.join(folder, "native").encode(), b"w"))
    atexit.register(libc.fputs, b"native", stream)
    atexit.register(note, folder, "order", "handler")
    weakref.finalize(noting, note, folder, "finalized", "finalized")
    threading.Thread(target=late, args=(folder, "thread ")).start()
    pool = ThreadPoolExecutor(1)
    pool.submit(int)
"""

WHOLE = {
    "plain": "two",
    "packed.bz2": "packed",
    "rows": "1,2;",
    "held": "held",
    "deleted": "",
    "log": "logged\n",
    "native": "native",
    "order": "thread handler",
    "finalized": "finalized",
}


def begin() -> Any:
    """The script's function, which is sent by value."""
    names: dict[str, Any] = {"__name__": "__main__"}
    exec(SCRIPT, names)
    return names["begin"]


def written(folder: Path) -> dict[str, str]:
    def text(path: Path) -> str:
        data = b"" if path.is_dir() else path.read_bytes()
        return (bz2.decompress(data) if path.suffix == ".bz2" else data).decode()

    return {path.name: text(path) for path in folder.iterdir()}
