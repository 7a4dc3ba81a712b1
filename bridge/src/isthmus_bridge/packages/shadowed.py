"""Warns of releases that an `--extra-index-url` hides.

pip takes the best release of all indexes. uv takes a package only from the first index that has it, so that
a stranger cannot replace a private package with a public one. That rule stays, but the user is told.

To find such releases, the worker asks the later indexes for the names of the installed packages. Pinning the
version accepts uv's choice. Setting `index-strategy` in a `uv.toml` turns the check off, and
`"unsafe-best-match"` gives pip's choice.
"""

from __future__ import annotations

import re
from pathlib import Path
from typing import Final, NamedTuple

from isthmus_bridge.packages import bundle, origins
from isthmus_bridge.packages.plans import REQUIREMENT, PackagesError, name_of
from isthmus_bridge.packages.requirements import Requirements
from isthmus_bridge.packages.running import Uv
from isthmus_bridge.packages.settings import Settings

__all__ = ["warn"]

#: A pin in the output of `uv pip compile`, with its index among the indented lines that follow.
_PIN: Final = re.compile(r"^([\w.-]+)==([^\s;\\]+).*(?:\n .*)*?\n +# from (\S+)", re.MULTILINE)


class _Release(NamedTuple):
    version: str
    url: str


def warn(uv: Uv, asked: Requirements, settings: Settings, of_project: list[str], settled: set[str]) -> None:
    """Call it after the installation. The packages named in `settled` do not depend on the indexes' order."""
    # Whoever sets a strategy has chosen its rule.
    has_strategy = "index-strategy" in settings.table or "UV_INDEX_STRATEGY" in settings.variables
    if "extra-index-url" not in asked.settings or settings.table.get("no-index") or has_strategy:
        return
    site = uv.target / bundle.SITE
    of_indexes = [one for one in site.glob("*.dist-info") if not (one / "direct_url.json").exists()]
    names = {origins.release_of(one.name)[0] for one in of_indexes} - settled
    if not names:
        return
    given = asked.packages + asked.lines + asked.constraints + of_project + _dependencies(site)
    lines = sorted(names) + [one for one in asked.lines if one.startswith(("--no-binary", "--only-binary"))]
    for one in given:
        if REQUIREMENT.match(one) and name_of(one) in names:
            lines.append(re.sub(r"\s--.*", "", one))
    file = uv.scratch / "compared.txt"
    file.write_text("\n".join(lines), "utf-8")
    try:
        of_uv = _releases(uv, file, "first-index")
        of_pip = _releases(uv, file, "unsafe-best-match")
    except PackagesError as error:
        uv.note(f"a worker could not check whether --extra-index-url hides newer releases. {error}")
        return
    for name, used in sorted(of_uv.items()):
        other = of_pip.get(name, used)
        if other.version != used.version:
            uv.note(
                f"{name} is taken from {used.url}, which has {used.version}, although {other.url} has "
                f"{other.version}: unlike pip, uv uses only the first index that has a package. If that is "
                f"right, pin {name}=={used.version}. If you trust all indexes, set index-strategy = "
                '"unsafe-best-match" in a uv.toml beside the requirements file'
            )


def _dependencies(site: Path) -> list[str]:
    """The requirements of all installed packages."""
    found = []
    for file in site.glob("*.dist-info/METADATA"):
        headers = file.read_text("utf-8", "replace").partition("\n\n")[0]
        found += re.findall(r"^Requires-Dist: *([^@\n]+)$", headers, re.MULTILINE)
    return found


def _releases(uv: Uv, requirements: Path, strategy: str) -> dict[str, _Release]:
    """What uv chooses with this strategy."""
    output = uv.scratch / f"{strategy}.txt"
    # With --no-deps, uv reads only the lists of the indexes. Otherwise it could build a stranger's package.
    uv.run(
        "pip", "compile", str(requirements), "--no-deps", "--no-universal", "--emit-index-annotation",
        "--python", str(uv.target / "bin/python"), "--index-strategy", strategy, "--output-file", str(output),
        is_told=False,
    )  # fmt: skip
    pins = _PIN.findall(output.read_text("utf-8"))
    return {name: _Release(version, url) for name, version, url in pins}
