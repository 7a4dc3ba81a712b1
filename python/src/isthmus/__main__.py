"""`python -m isthmus` is the command `isthmus`, also where the environment's scripts are not on the PATH."""

from __future__ import annotations

import os
import sys

from ._client.embedded import find_binary
from .errors import ClusterError


def main() -> None:
    """Replace this process by the executable, so that it gets the signals and sets the exit code."""
    if sys.argv[1:2] == ["doctor"] and not any(word.startswith("--python") for word in sys.argv):
        # It needs no executable, which an installation may lack.
        from ._commands.doctor.command import main as doctor

        sys.exit(doctor(sys.argv[2:]))
    if sys.argv[1:2] == ["run"] and not any(word.startswith("--python") for word in _own(sys.argv)):
        from ._commands.run.command import main as run

        sys.exit(run(sys.argv[2:]))
    try:
        binary = find_binary()
    except ClusterError as error:
        sys.exit(f"isthmus: {error}")
    # The executable cannot tell this Python from its own path in an editable install or the user's site.
    if not os.environ.get("VIRTUAL_ENV"):
        os.environ.setdefault("ISTHMUS_PYTHON", sys.executable)
    try:
        os.execv(binary, [binary, *sys.argv[1:]])
    except OSError as error:
        sys.exit(f"isthmus: {binary}: {error.strerror}")


def _own(words: list[str]) -> list[str]:
    """Without those of the program that `run` starts."""
    return words[: words.index("--")] if "--" in words else words


if __name__ == "__main__":
    main()
