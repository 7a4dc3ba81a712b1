"""Resolves a project whose version only a build could tell.

That version matters if a package depends on the project, as a plugin does. The bounds of such requirements
divide all versions into ranges. If one version of each range gives the same packages, so does the true one.
"""

from __future__ import annotations

import itertools
import re
from collections.abc import Callable, Iterator
from typing import Final

from isthmus_bridge.base.oldest import numbers
from isthmus_bridge.packages.limits import RESOLUTIONS_MAX
from isthmus_bridge.packages.plans import PackagesError, name_of

__all__ = ["VersionNeeded", "choose"]

_HIGHEST: Final = "999999999"
"""Is tried first. Most bounds are lower ones, and a low version makes uv search through old releases."""

_CONFLICT: Final = re.compile(r"No solution found|Failed to build|^uv\.lock (lacks|has \S+ .* where)")
"""Failures that rule out a version, since the client would have them too. A broken network does not."""


class VersionNeeded(PackagesError):
    """Resolving less of the project would not help."""


def choose(
    names: list[str], resolve: Callable[[dict[str, str]], object], seen: set[str], *, is_locked: bool
) -> None:
    """Call `resolve` with versions for these projects, and last with some that can stand for the true ones.

    It returns what would be installed, and adds the requirements that uv has met to `seen`.
    Raises `PackagesError`.
    """
    tried: list[dict[str, str]] = []
    results: list[tuple[dict[str, str], object]] = []
    errors: list[PackagesError] = []
    while (versions := next((one for one in _choices(names, seen) if one not in tried), None)) is not None:
        if len(tried) == RESOLUTIONS_MAX:
            raise _needed(names, seen)
        tried.append(versions)
        try:
            results.append((versions, resolve(versions)))
        except PackagesError as error:
            if not _CONFLICT.search(str(error)):
                raise
            errors.append(error)
            continue
        if is_locked:
            return
        # uv always meets the project itself, so it has changed the form of its log if nothing was seen.
        if results[-1][1] != results[0][1] or (names and not seen):
            raise _needed(names, seen)
    if not results:
        raise errors[0]
    if results[-1][0] != tried[-1]:
        resolve(results[-1][0])


def _choices(names: list[str], seen: set[str]) -> Iterator[dict[str, str]]:
    for versions in itertools.product(*([_HIGHEST, *_range_starts(name, seen)] for name in names)):
        yield dict(zip(names, versions, strict=True))


def _range_starts(name: str, seen: set[str]) -> list[str]:
    # uv writes markers in braces, and they may have the versions of Python.
    text = " ".join(re.sub(r"\{.*\}", "", one) for one in seen if name_of(one) == name)
    starts = set()
    for sign, release, rest in re.findall(r"([<>]=?|[=!]=)((?:\d+!)?\d+(?:\.\d+)*)([\w.*]*)", text):
        starts |= {"0", release + rest.removesuffix(".*")}
        if rest == ".*":
            starts.add(re.sub(r"\d+$", lambda last: str(int(last[0]) + 1), release))
        elif sign not in {">=", "<"}:
            starts.add(f"{release}.0.0.0.1")
    return sorted(starts, key=lambda one: (numbers(one), one), reverse=True)


def _needed(names: list[str], seen: set[str]) -> VersionNeeded:
    bounded = ", ".join([one for one in names if _range_starts(one, seen)] or names)
    return VersionNeeded(
        f"the version of {bounded} is dynamic, and the choice of other packages depends on it: list all "
        "packages in the project and run `uv lock`, or write the version into pyproject.toml"
    )
