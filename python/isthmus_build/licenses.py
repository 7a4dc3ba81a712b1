"""Gathers the license texts of what is linked into the executables. `licenses/README.md` lists them."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
from pathlib import Path

_KEPT = Path(__file__).resolve().parents[1] / "licenses"
_TEXT = re.compile(r"(LICEN[CS]E|NOTICES?|COPYING)(\.\w+)?")
_C_SUFFIXES = {".c", ".cc", ".cpp", ".h", ".hpp", ".inc", ".S"}
_COMMENT = re.compile(r"/\*.*?\*/|(?:^//[^\n]*\n)+", re.DOTALL | re.MULTILINE)
#: A notice stands at the top of its file, and some generated tables have megabytes.
_HEAD_CHARACTERS = 16_000


def gather(target: Path, isthmus: Path, repository: Path) -> list[str]:
    """Write the texts for this executable into a new folder. Returns what was not found."""
    shutil.copytree(_KEPT, target)
    missing = []
    if text := _swift_license():
        shutil.copyfile(text, target / "Swift.txt")
    else:
        missing.append("the Swift runtime (share/swift/LICENSE.txt of the toolchain on PATH)")
    # The executable is BUILD/TRIPLE/release/isthmus, unless it has been copied.
    builds = [isthmus.resolve().parent.parent.parent, repository / ".build"]
    build = next((each for each in builds if (each / "workspace-state.json").is_file()), None)
    if build is None:
        return [*missing, f"the Swift packages ({builds[-1] / 'checkouts'})"]
    for package in json.loads((build / "workspace-state.json").read_text())["object"]["dependencies"]:
        name = package["subpath"]
        if _gather_package(build / "checkouts" / name, target / name):
            version = package["state"].get("checkoutState", {}).get("version", "")
            (target / name / "SOURCE.txt").write_text(f"{package['packageRef']['location']} {version}\n")
        else:
            missing.append(f"the Swift package {name}")
    return missing


def _swift_license() -> Path | None:
    # The `swift` on PATH may be the proxy of a toolchain manager, so the compiler is asked where it is.
    try:
        done = subprocess.run(["swift", "-print-target-info"], capture_output=True, text=True, check=True)
        resources = Path(json.loads(done.stdout)["paths"]["runtimeResourcePath"])
    except (OSError, subprocess.CalledProcessError, ValueError, KeyError):
        return None
    text = resources.parent.parent / "share" / "swift" / "LICENSE.txt"
    return text if text.is_file() else None


def _gather_package(checkout: Path, target: Path) -> bool:
    """Returns whether the package has a license text."""
    # By convention, the name of a C module begins with C.
    in_c_modules = sorted(checkout.glob("Sources/C*/**/*"))
    texts = [path for path in [*checkout.glob("*"), *in_c_modules] if _TEXT.fullmatch(path.name)]
    if not texts:
        return False
    for path in texts:
        copy = target / path.relative_to(checkout)
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(path, copy)
    if notices := _notices([path for path in in_c_modules if path.suffix in _C_SUFFIXES]):
        (target / "C-NOTICES.txt").write_text("\n\n".join(notices) + "\n", encoding="utf-8")
    return True


def _notices(sources: list[Path]) -> list[str]:
    """The distinct copyright comments. Vendored code, such as BoringSSL, has its license only in them."""
    found: dict[str, None] = {}
    for path in sources:
        with path.open(encoding="utf-8", errors="replace") as file:
            comments = _COMMENT.findall(file.read(_HEAD_CHARACTERS))
        found |= {each.strip(): None for each in comments if "copyright" in each.lower()}
    return list(found)
