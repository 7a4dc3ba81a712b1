"""Keeps the records of runs at a URL. They are written and read in a temporary folder."""

from __future__ import annotations

import atexit
import contextlib
import re
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

from isthmus_bridge.runtime.files import stores
from isthmus_bridge.runtime.files.names import joined


class Mirror:
    """The folder `runs` of a pipeline whose directory is a URL."""

    def __init__(self, url: str) -> None:
        self._url = joined(url, "runs")
        self.directory = Path(tempfile.mkdtemp(prefix="isthmus-pipeline-"))
        atexit.register(shutil.rmtree, self.directory, ignore_errors=True)

    def fetch(self) -> None:
        """Get the runs that are not here yet."""
        try:
            names = stores.below(self._url)
        except OSError as error:
            advice = "If only the workers reach the store, use Pipeline(folder, cache=URL)"
            raise OSError(error.errno, f"{error.strerror}. {advice}", error.filename) from None
        for name in names:
            path = self.directory / "runs" / name
            if re.fullmatch(r"[0-9]+/\w[\w.]*", name) and not path.exists():
                path.parent.mkdir(parents=True, exist_ok=True)
                if path.name != "begun":
                    path.write_bytes(stores.read(joined(self._url, name)))

    @contextlib.contextmanager
    def keeping(self, folder: Path) -> Iterator[None]:
        """Take the number of a run now, and store its record when it has ended."""
        stores.write(joined(self._url, f"{folder.name}/begun"), b"")
        try:
            yield
        finally:
            for path in folder.glob("*.*"):
                stores.write(joined(self._url, f"{folder.name}/{path.name}"), path.read_bytes())
