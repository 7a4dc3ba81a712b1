"""Hatchling build hook that adds the executables, the graph kernels and their licenses to the wheel."""

from __future__ import annotations

import os
import platform
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

# Hatchling loads this file by its path.
sys.path.insert(0, str(Path(__file__).resolve().parent))

from isthmus_build import executables, licenses

REPOSITORY = Path(__file__).resolve().parent.parent


class BinariesHook(BuildHookInterface):  # type: ignore[type-arg]
    """Adds the executables. The build fails without them, unless it is meant to make only a client."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Called by hatchling before it collects the files."""
        # pip compares the version with the metadata only after the build, which takes minutes.
        python = f"{sys.version_info[0]}.{sys.version_info[1]}"
        if python not in self.metadata.core.python_constraint:
            raise SystemExit(
                f"\nPython {python} is not supported: install Isthmus in one from 3.10 to 3.14.\n"
            )
        if version == "editable":
            self.link_the_build()
            return
        if executables.is_client_only():
            print("This wheel is only a client for a cluster on other machines.", file=sys.stderr)
            return
        try:
            paths = executables.provide(REPOSITORY)
            self.folder = tempfile.TemporaryDirectory(prefix="isthmus-wheel-")
            texts = self.license_texts(paths[0])
            kernels = self.kernels(paths[0])
        except executables.BuildError as error:
            raise SystemExit(f"\n{error}\n") from None
        include = build_data["force_include"]
        for path, name in zip(paths, executables.NAMES, strict=True):
            include[str(self.stripped(path, name))] = f"isthmus/bin/{name}"
        if kernels is not None:
            include[str(self.stripped(kernels, kernels.name))] = f"isthmus/bin/{kernels.name}"
        # `license-files` of the project cannot name files that only the build produces.
        include[str(texts)] = f"isthmus-{self.metadata.version}.dist-info/licenses/third-party"
        build_data["pure_python"] = False
        build_data["tag"] = f"py3-none-linux_{platform.machine()}"

    def link_the_build(self) -> None:
        """An editable install runs what was last built in the repository, which may not exist yet."""
        link = REPOSITORY / "python" / "src" / "isthmus" / "bin" / "isthmus"
        target = os.path.relpath(REPOSITORY / ".build" / "release" / "isthmus", link.parent)
        if not link.is_symlink() or os.readlink(link) != target:
            link.parent.mkdir(exist_ok=True)
            link.unlink(missing_ok=True)
            link.symlink_to(target)

    def kernels(self, isthmus: Path) -> Path | None:
        """The library beside the executables. Only a wheel for other machines fails without it."""
        library = isthmus.resolve().with_name(executables.KERNELS)
        if library.is_file():
            return library
        problem = f"There is no {library}. `dev/build-products.sh {executables.KERNELS_PRODUCT}` builds it."
        if os.environ.get("ISTHMUS_BUNDLED_LICENSES"):
            raise executables.BuildError(problem)
        print(f"{problem} This wheel cannot analyse graphs.", file=sys.stderr)
        return None

    def license_texts(self, isthmus: Path) -> Path:
        """A folder with the texts. Only a wheel for other machines fails if one is missing."""
        texts = Path(self.folder.name) / "licenses"
        missing = licenses.gather(texts, isthmus, REPOSITORY)
        problem = f"No license text was found for {', '.join(missing)}."
        # dev/wheel.sh names the texts of the libraries that it is going to add.
        if bundled := os.environ.get("ISTHMUS_BUNDLED_LICENSES"):
            if missing:
                raise executables.BuildError(
                    f"{problem}\nBuild the wheel where the executables were built, with a toolchain from "
                    "https://swift.org/install."
                )
            shutil.copytree(bundled, texts, dirs_exist_ok=True)
        elif missing:
            print(f"{problem} Do not distribute this wheel.", file=sys.stderr)
        return texts

    def stripped(self, path: Path, name: str) -> Path:
        """A copy of the executable, without symbols if the tool `strip` is installed."""
        copy = Path(self.folder.name) / name
        shutil.copy2(path.resolve(), copy)
        strip = shutil.which("strip")
        if strip is not None:
            subprocess.run([strip, str(copy)], check=True)
        return copy

    def finalize(self, *_: Any) -> None:
        """Called by hatchling after the wheel was written."""
        folder = getattr(self, "folder", None)
        if folder is not None:
            folder.cleanup()
