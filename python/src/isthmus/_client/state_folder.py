"""The state folder of an embedded cluster. StateFolder.swift describes its locks."""

from __future__ import annotations

import fcntl
import os
from typing import BinaryIO

from ..errors import ClusterError


class StateFolder:
    """A folder that this program has to itself until `release`. Raises `ClusterError` if it cannot."""

    def __init__(self, folder: str | os.PathLike[str]) -> None:
        self.path = os.path.abspath(os.path.expanduser(folder))
        try:
            os.makedirs(self.path, mode=0o700, exist_ok=True)
            descriptor = os.open(os.path.join(self.path, "program.lock"), os.O_RDWR | os.O_CREAT, 0o600)
            self._lock: BinaryIO = os.fdopen(descriptor, "rb", buffering=0)
            try:
                fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except OSError:
                self._lock.close()
                raise
        except BlockingIOError:
            raise ClusterError(
                f"the state folder {self.path} is in use by another program or client: end it first, or "
                f"choose another folder. To share the jobs, connect both to `isthmus up --state {self.path}`"
                ". On Kubernetes, give the Deployment one replica and the strategy Recreate"
            ) from None
        except OSError as error:
            raise ClusterError(f"cannot use the state folder {self.path}: {error.strerror}") from None

    def release(self) -> None:
        """Close the lock's file. In a forked child, that leaves the lock to the parent."""
        self._lock.close()
