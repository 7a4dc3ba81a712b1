"""Reads the key file of a client that uses TCP."""

from __future__ import annotations

import os
import stat
from pathlib import Path
from typing import Final, NamedTuple

from isthmus_bridge.base.text_files import read_text

from ..errors import ClusterError

_Z85: Final = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ.-:+=^!/*?&<>()[]{}@%$#"


class Keys(NamedTuple):
    """The contents of a key file written by `isthmus keys`."""

    role: str
    public: bytes
    secret: bytes
    scheduler: bytes

    def __repr__(self) -> str:
        return f"Keys(role={self.role!r})"


def read_keys(path: str | os.PathLike[str]) -> Keys:
    """Read a key file. Raises `ClusterError` if other users can read it."""
    place = Path(path).expanduser()
    if place.is_dir():
        place = place / "client.key"
    try:
        status = place.stat()
        mode = stat.S_IMODE(status.st_mode)
        # Kubernetes adds the bits of a group of the process to the files of a volume.
        if mode & (0o007 if status.st_gid in {os.getegid(), *os.getgroups()} else 0o077):
            raise ClusterError(
                f"{place} can be read by others (mode {mode:04o}): {_remedy(place, status)}, and make new "
                "keys if somebody may have read it"
            )
        text = read_text(place)
    except OSError as error:
        raise ClusterError(
            f"the key file {place} cannot be read: {error.strerror}. `isthmus keys` makes key files"
        ) from None
    except UnicodeDecodeError:
        raise ClusterError(
            f"{place} is not a text file: give the client.key that `isthmus keys` made"
        ) from None
    found: dict[str, str] = {}
    for number, line in enumerate(text.splitlines(), 1):
        name, _, value = line.expandtabs().strip().partition(" ")
        value = value.strip()
        # Do not show the value, since it may be a secret key.
        if name in ("public", "secret", "scheduler") and not _is_key(value):
            raise ClusterError(
                f"{place}, line {number}: {name!r} is not followed by a key, which is 40 characters of Z85. "
                "Give the client.key that `isthmus keys` made"
            )
        found[name] = value
    missing = [name for name in ("public", "secret", "scheduler") if name not in found]
    if missing:
        raise ClusterError(
            f"{place} has no line {missing[0]!r}: give the client.key that `isthmus keys` made"
        )
    return Keys(
        found.get("role", ""),
        found["public"].encode(),
        found["secret"].encode(),
        found["scheduler"].encode(),
    )


def _remedy(place: Path, status: os.stat_result) -> str:
    """Advice that leaves the file readable for this process, and for a service in the file's group."""
    is_own = status.st_uid == os.geteuid()
    if not status.st_mode & 0o007:
        return f"run as a member of its group ({status.st_gid}), or make your own copy and chmod 600 the copy"
    if is_own and status.st_gid == os.getegid():
        return f"run `chmod 600 {place}`"
    if is_own or status.st_gid in {os.getegid(), *os.getgroups()}:
        return f"run `chmod o= {place}`"
    return f"run `chgrp {os.getegid()} {place}` and `chmod 640 {place}`"


def _is_key(text: str) -> bool:
    """Whether `text` contains 32 bytes in Z85, which encodes four bytes as five characters."""
    if len(text) != 40 or any(character not in _Z85 for character in text):
        return False
    for start in range(0, 40, 5):
        value = 0
        for character in text[start : start + 5]:
            value = value * 85 + _Z85.index(character)
        if value >= 2**32:
            return False
    return True
