"""A loss of power for one real directory. After kill -9 alone, the page cache still has every write."""

from __future__ import annotations

from pathlib import Path

from kit.cluster import library_of


class Power:
    """Records what processes with `environment` make durable in `watched`, which is empty at first.

    `folder` is a new directory on the same file system.
    """

    def __init__(self, watched: Path, folder: Path) -> None:
        self._watched = watched.resolve()
        self._kept = folder / "kept"
        self._kept.mkdir(parents=True)
        self.environment = {
            "LD_PRELOAD": library_of("power_loss", folder),
            "POWER_LOSS_WATCHED": str(self._watched),
            "POWER_LOSS_KEPT": str(self._kept),
        }

    def lose(self) -> None:
        """Reduce the directory to what is durable. Its writer must be dead."""
        for path in self._watched.iterdir():
            path.unlink()
        names = self._kept / "names"
        for line in names.read_text().splitlines() if names.exists() else []:
            inode, name = line.split(" ", 1)
            link, content = self._kept / f"{inode}.link", self._kept / f"{inode}.content"
            # The file keeps its inode, so the record stays valid for the next loss.
            link.write_bytes(content.read_bytes() if content.exists() else b"")
            (self._watched / name).hardlink_to(link)
