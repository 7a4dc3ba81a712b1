"""Pickles arrays whose memory is a file: a `numpy.memmap`, and every view of one.

What a task writes to a copy never reaches the file. So a writable array is pickled as its place in the file,
and the receiver maps the file again, or fails if it does not have it. A read-only array can be copied without
harm, and is, unless the receiver is sure to have the file.

What the receiver gets for a memmap that:

- is writable: a mapping of the same file. On another machine, or if the file has been removed or replaced, it
  gets an `OSError`.
- is read-only, has 1 MiB or more, and is passed to a call on an embedded cluster: a mapping of the same file,
  which must stay unchanged until the task has run.
- is read-only in any other case, or has the mode `"c"`: a copy.
- maps a file that was already deleted: a copy, which is read-only if it is an argument.
- goes to a cache, a queue, a topic, a cached result, or Swift: a copy.

An array backed by any other shared memory, such as an `mmap.mmap`, is copied.
"""

from __future__ import annotations

import contextlib
import functools
import mmap
import os
import sys
import threading
import weakref
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from isthmus_bridge.base.limits import MAPPED_BYTES_MIN

from ..base.exceptions import IsthmusError

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

__all__ = ["MappedFileError", "Receiver", "copied", "frozen", "mapping_of", "reduced", "remapped", "senders"]


class MappedFileError(OSError, IsthmusError):
    """The file of a `numpy.memmap` cannot be mapped in this process."""


class Receiver(NamedTuple):
    """What a client knows about the tasks for which it pickles."""

    #: Whether they run on this machine, and soon: a value of `put` may outlive the file.
    has_files: bool


senders: Final[list[Callable[[], Receiver | None]]] = []
"""A client adds a function here that answers while it pickles in this thread."""


class _File(NamedTuple):
    path: str
    identity: tuple[int, int]
    #: The address that the first byte of the file would have in the mapping.
    origin: int


class _Thread(threading.local):
    copies = False


_thread: Final = _Thread()
_files: Final[weakref.WeakKeyDictionary[mmap.mmap, _File]] = weakref.WeakKeyDictionary()
#: A mapping takes a descriptor, and a task may get thousands of slices. So these share one of the whole file.
_whole: Final[weakref.WeakValueDictionary[tuple[Any, ...], Any]] = weakref.WeakValueDictionary()


@contextlib.contextmanager
def copied() -> Iterator[None]:
    """Pickle the content of mapped arrays in this thread, for a pickle that is stored or compared."""
    before, _thread.copies = _thread.copies, True
    try:
        yield
    finally:
        _thread.copies = before


def mapping_of(array: Any) -> Any:
    """The `numpy.memmap` that has mapped the memory of this array; None unless it shares it with a file."""
    owner, base = array, array.base
    while base is not None and type(base) is not mmap.mmap:
        owner, base = base, base.obj if type(base) is memoryview else getattr(base, "base", None)
    if base is None or not isinstance(owner, sys.modules["numpy"].memmap) or owner.mode == "c":
        return None
    return owner


def reduced(array: Any) -> Any:
    """How to pickle an array. None if its data is to be sent as usual."""
    owner = mapping_of(array)
    if owner is None or _thread.copies or not array.nbytes or array.dtype.hasobject:
        return None
    address, is_read_only = array.__array_interface__["data"]
    receiver = senders[0]() if senders else None
    if is_read_only and not (
        receiver is not None and receiver.has_files and array.nbytes >= MAPPED_BYTES_MIN
    ):
        return None
    found = _file_of(owner)
    if found is None:
        if is_read_only or receiver is None:
            return None
        # The file has no name. A task that writes to the copy gets an error.
        return frozen, (array.copy(),)
    file, status = found
    source = (file.path, _machine(), file.identity, status.st_mtime_ns if is_read_only else None)
    is_memmap = isinstance(array, sys.modules["numpy"].memmap)
    return remapped, (source, address - file.origin, array.shape, array.strides, array.dtype, is_memmap)


def _file_of(owner: Any) -> tuple[_File, os.stat_result] | None:
    """The file of a mapping as it is now. `filename` may be missing, or name another file by now."""
    file = _files.get(owner.base)
    if file is not None:
        with contextlib.suppress(OSError):
            status = os.stat(file.path)
            if (status.st_dev, status.st_ino) == file.identity:
                return file, status
    address = owner.__array_interface__["data"][0]
    with contextlib.suppress(OSError), open("/proc/self/maps", "rb") as lines:
        for line in lines:
            start, end = (int(bound, 16) for bound in line[: line.index(b" ")].split(b"-"))
            if start <= address < end:
                # The system appends " (deleted)" if the name is gone, and `stat` then fails.
                fields = line.removesuffix(b"\n").split(maxsplit=5)
                path = os.fsdecode(fields[-1].replace(b"\\012", b"\n"))
                status = os.stat(path)
                file = _File(path, (status.st_dev, status.st_ino), start - int(fields[2], 16))
                _files[owner.base] = file
                return file, status
    return None


@functools.cache
def _machine() -> str:
    """Tells machines apart. Their pages of a file on a network disk would overwrite each other."""
    try:
        with open("/proc/sys/kernel/random/boot_id", encoding="ascii") as file:
            return file.read().strip()
    except OSError:
        return os.uname().nodename


def frozen(array: Any) -> Any:
    """Make an array read-only."""
    array.flags.writeable = False
    return array


def remapped(
    source: tuple[str, str, tuple[int, int], int | None],
    offset: int,
    shape: tuple[int, ...],
    strides: tuple[int, ...],
    dtype: Any,
    is_memmap: bool,
) -> Any:
    """Map a part of a file again. Raises `MappedFileError`."""
    import numpy as np

    path, machine, identity, modified = source
    if machine != _machine():
        raise _refusal(path, "is on another machine")
    mode: Any = "r+" if modified is None else "r"
    end = (
        offset + dtype.itemsize + sum(max(step, 0) * (n - 1) for step, n in zip(strides, shape, strict=True))
    )
    try:
        file = open(path, f"{mode}b")  # noqa: SIM115 - only the errors of opening are explained
    except OSError as error:
        raise _refusal(path, f"cannot be opened here ({error.strerror})") from None
    with file:
        status = os.fstat(file.fileno())
        if (status.st_dev, status.st_ino) != identity:
            raise _refusal(path, "has been replaced by another one")
        if status.st_size < end or modified not in {None, status.st_mtime_ns}:
            raise _refusal(path, "has changed since the array was sent")
        key = path, identity, mode, status.st_size
        whole = _whole.get(key)
        if whole is None:
            whole = _whole[key] = np.memmap(file, "u1", mode)
    array: Any = np.ndarray.__new__(
        np.memmap if is_memmap else np.ndarray, shape, dtype, whole, offset, strides
    )
    if is_memmap:
        vars(array).update(vars(whole), offset=offset)
    return array


def _refusal(path: str, reason: str) -> MappedFileError:
    return MappedFileError(
        f"an array is a numpy.memmap of the file {path}, which {reason}. To send its data, pass "
        "numpy.array(array). To fill the file, run the tasks on its machine, or let them return their parts"
    )
