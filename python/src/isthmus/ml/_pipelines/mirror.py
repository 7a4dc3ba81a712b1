"""Keeps the records of runs at a URL. They are written and read in a temporary folder."""

from __future__ import annotations

import atexit
import contextlib
import json
import os
import random
import re
import shutil
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from isthmus_bridge.runtime.files import stores
from isthmus_bridge.runtime.files.names import joined, shown

from . import records
from .limits import CLAIM_ATTEMPTS_MAX, CLAIM_ATTEMPTS_PER_NUMBER, CLAIM_PAUSE_SECONDS

#: A file of a run that has its number. A claim does not match, because its name has a hyphen.
_OF_A_RUN: Final = re.compile(r"([0-9]+)/\w[\w.]*")

#: Threads share a pipeline's temporary folder, and fsspec's `memory://` is not safe for threads.
_lock: Final = threading.RLock()


class Mirror:
    """The folder `runs` of a pipeline whose directory is a URL."""

    def __init__(self, url: str) -> None:
        self._url = joined(url, "runs")
        self.directory = Path(tempfile.mkdtemp(prefix="isthmus-pipeline-"))
        atexit.register(shutil.rmtree, self.directory, ignore_errors=True)

    def _names(self) -> list[re.Match[str]]:
        try:
            names = stores.below(self._url)
        except OSError as error:
            advice = "If only the workers reach the store, use Pipeline(folder, cache=URL)"
            raise OSError(error.errno, f"{error.strerror}. {advice}", error.filename) from None
        return [found for name in names if (found := _OF_A_RUN.fullmatch(name))]

    def fetch(self) -> None:
        """Get the runs that have ended and are not here yet."""
        with _lock:
            names = [found[0] for found in self._names()]
            for name in (name for name in names if name.endswith(f"/{records.RECORD}")):
                folder = (self.directory / "runs" / name).parent
                if not _has_record(folder):
                    folder.mkdir(parents=True, exist_ok=True)
                    for own in (one for one in names if one.startswith(f"{folder.name}/") and "." in one):
                        (folder.parent / own).write_bytes(stores.read(joined(self._url, own)))

    @contextlib.contextmanager
    def new_folder(self) -> Iterator[Path]:
        """Take the number of a run now, and store its record when it has ended."""
        with contextlib.ExitStack() as stack:
            with _lock:
                folder = stack.enter_context(records.new_folder(self.directory / "runs", self._claim()))
            try:
                yield folder
            finally:
                with _lock:
                    # The record comes last, because it tells readers that the other files are whole.
                    for path in sorted(folder.glob("*.*"), key=lambda path: path.name == records.RECORD):
                        stores.write(joined(self._url, f"{folder.name}/{path.name}"), path.read_bytes())

    def _claim(self) -> int:
        """A number that no other run has.

        Not all stores can create an object only if it is missing. So a run writes a claim with a random name,
        and then lists the claims. Of any two runs, at least one sees the other, and tries again.
        """
        claim = f"claim-{os.urandom(16).hex()}"
        lowest = max((int(path.name) for path in records.folders(self.directory / "runs")), default=0) + 1
        for attempt in range(1, CLAIM_ATTEMPTS_MAX + 1):
            number = max([lowest, *(int(found[1]) + 1 for found in self._names())])
            folder = joined(self._url, str(number))
            stores.write(joined(folder, claim), b"")
            if stores.below(folder) == [claim]:
                stores.write(joined(folder, "begun"), b"")
                return number
            # Without the right to delete, the claim stays, and the number is left out.
            with contextlib.suppress(OSError):
                stores.remove(folder, claim)
            if attempt % CLAIM_ATTEMPTS_PER_NUMBER == 0:
                # The other claim may be that of a killed program.
                lowest = number + 1
            # A seed of the program must not give rivals equal pauses.
            time.sleep(random.SystemRandom().uniform(0, attempt * CLAIM_PAUSE_SECONDS))
        raise OSError(
            f"the run got no number at {shown(self._url)} in {CLAIM_ATTEMPTS_MAX} attempts. Too many runs "
            "start at once, or the store does not list new objects at once. Use Pipeline(folder, cache=URL)"
        )


def _has_record(folder: Path) -> bool:
    """Some stores show a file while it is written, so a copy may be a part of it."""
    try:
        json.loads((folder / records.RECORD).read_bytes())
    except (OSError, ValueError):
        return False
    return True
