"""Prints the packages of this Python that are new enough for the Swift tests, if it can run tasks at all."""

import sys
import sysconfig
from importlib import metadata
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "bridge/src"))

from isthmus_bridge.base.oldest import OLDEST, numbers
from isthmus_bridge.executors.suitability import unsupported_reason

#: Isthmus itself does not use these.
OLDEST_FOR_TESTS = {"anyio": "4", "pandas": "2", "pydantic": "2", "sqlalchemy": "2"}


def has_shared_library() -> bool:
    """Debian's Python comes without it."""
    get = sysconfig.get_config_var
    folders = [get("LIBDIR"), f"{sys.base_prefix}/lib", get("LIBPL"), f"{get('LIBDIR')}/{get('MULTIARCH')}"]
    pattern = f"libpython{sysconfig.get_python_version()}*.so*"
    return any(any(Path(folder).glob(pattern)) for folder in folders if folder)


if has_shared_library() and not unsupported_reason():
    for package in metadata.distributions():
        name = package.metadata.get("Name", "").lower().replace("_", "-")
        if name and numbers(package.version) >= numbers((OLDEST | OLDEST_FOR_TESTS).get(name, "0")):
            print(name)
