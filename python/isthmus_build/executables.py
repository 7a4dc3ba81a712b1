"""Builds or finds the executables of the wheel, and the library of graph kernels."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

NAMES = ("isthmus", "isthmus-executor", "isthmus-simulator")
KERNELS_PRODUCT = "isthmus-kernels"
KERNELS = f"lib{KERNELS_PRODUCT}.so"
OLDEST_SWIFT = (6, 3)

_OTHER_WAYS = (
    "Without Swift, install a wheel that `make wheel` has built on another machine, or set ISTHMUS_BINARY to "
    f"an `isthmus` that has {' and '.join(NAMES[1:])} beside it. If the cluster is on other machines, "
    "ISTHMUS_CLIENT_ONLY=1 installs a client without executables."
)
_GET_SWIFT = (
    f"Install Swift {OLDEST_SWIFT[0]}.{OLDEST_SWIFT[1]} or later from https://swift.org/install, put `swift` "
    f"on PATH, and run this command again.\n{_OTHER_WAYS}"
)
#: gRPC needs zlib, and large values and gossip are encrypted with libcrypto.
_USES_LIBRARIES = (
    "#include <openssl/evp.h>\n#include <sodium.h>\n#include <zlib.h>\n#include <zmq.h>\n"
    "int main(void) { return 0; }\n"
)


class BuildError(Exception):
    """The wheel cannot be built. The message says what to do."""


def is_client_only() -> bool:
    """Whether to make a pure wheel. The executables exist only for Linux."""
    return os.environ.get("ISTHMUS_CLIENT_ONLY", "") not in {"", "0"} or sys.platform != "linux"


def provide(repository: Path) -> list[Path]:
    """The executables: those that ISTHMUS_BINARY names, else a build of the repository."""
    if named := os.environ.get("ISTHMUS_BINARY"):
        if Path(named).resolve().name == "isthmus-local":
            raise BuildError(
                "ISTHMUS_BINARY names the quick build, which is slow and incomplete.\n"
                "Unset ISTHMUS_BINARY to have the optimised executables built."
            )
        paths = [Path(named), *(Path(named).resolve().with_name(name) for name in NAMES[1:])]
        if missing := _missing(paths):
            raise BuildError(
                f"ISTHMUS_BINARY is set, but there is no {missing}.\n"
                "Put the executables side by side, or unset ISTHMUS_BINARY to have them built."
            )
        return paths
    paths = [repository / ".build" / "release" / name for name in NAMES]
    swift = shutil.which("swift")
    if swift is None:
        if _missing(paths):
            raise BuildError(f"Isthmus is built with Swift, and there is no `swift` on PATH.\n{_GET_SWIFT}")
        # For example under sudo, which has a PATH of its own.
        print(f"There is no `swift` on PATH. Using the executables in {paths[0].parent}.", file=sys.stderr)
        return paths
    _check_swift(swift)
    _check_libraries(swift)
    command = ["bash", "dev/build-products.sh", *NAMES, KERNELS_PRODUCT]
    if subprocess.run(command, cwd=repository, check=False).returncode:
        raise BuildError("Swift could not build the executables. Its messages are above.")
    return paths


def _missing(paths: list[Path]) -> str:
    return ", ".join(str(path) for path in paths if not path.is_file())


def _check_swift(swift: str) -> None:
    done = subprocess.run([swift, "--version"], capture_output=True, text=True, check=False)
    answer = (done.stdout + done.stderr).strip()
    version = re.search(r"Swift version (\d+)\.(\d+)", answer)
    if version is None:
        raise BuildError(f"{swift} is not a working Swift compiler. It says: {answer}\n{_GET_SWIFT}")
    if (int(version[1]), int(version[2])) < OLDEST_SWIFT:
        raise BuildError(f"{swift} is {version[0]}, which is too old.\n{_GET_SWIFT}")


def _check_libraries(swift: str) -> None:
    """Swift would notice a missing library only after minutes of compiling."""
    # The toolchain's own compiler searches the same folders as the build.
    folders = [Path(swift).parent, Path(swift).resolve().parent, *os.get_exec_path()]
    clang = shutil.which("clang", path=os.pathsep.join(map(str, folders)))
    if clang is None:
        return
    with tempfile.TemporaryDirectory() as folder:
        libraries = ["-lzmq", "-lsodium", "-lz", "-lcrypto", "-l:libstdc++.a"]
        command = [clang, "-x", "c", "-", *libraries, "-o", f"{folder}/program"]
        done = subprocess.run(command, input=_USES_LIBRARIES, capture_output=True, text=True, check=False)
    if done.returncode:
        raise BuildError(
            f"{done.stderr}\nThe build needs libzmq, libsodium, zlib and libcrypto with their headers, "
            "and the static libstdc++. Install them, and run this command again:\n"
            "  Debian, Ubuntu: apt-get install libzmq3-dev zlib1g-dev libssl-dev g++\n"
            "  Fedora, RHEL with EPEL: dnf install zeromq-devel libsodium-devel zlib-devel openssl-devel "
            "libstdc++-static"
        )
