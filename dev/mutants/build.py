"""Builds one program and one set of tests that contain all mutants.

The package is kept in `.build/mutants`, so that the next build only compiles what has changed.
"""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

from schemata import combine

ROOT = Path(__file__).resolve().parents[2]
PACKAGE = ROOT / ".build/mutants"
#: The test targets that look for what the simulator does not find, with the modules that they test.
TESTS = {
    "SessionCoreTests": {"SessionCore"},
    "WorkerCoreTests": {"WorkerCore"},
    "SchedulerCoreTests": {"SchedulerCore"},
    "SchedulerServerTests": {"SchedulerCore", "SchedulerServer", "ObjectStore"},
    "ObjectStoreTests": {"ObjectCore", "ObjectStore"},
    "StateStoreTests": {"StateStore", "RedisStore"},
}
#: Added to the manifest of this repository. Everything that the simulator and these tests do not need is
#: left out.
MANIFEST = """
let mutated: Set = [{mutated}]
for target in package.targets where mutated.contains(target.name) {{ target.dependencies.append("CMutant") }}
package.targets += [
    .target(name: "CMutant", path: "Tests/Mutants/CMutant"),
    .executableTarget(name: "Runner", dependencies: ["Simulation"], path: "Tests/Mutants/Runner"),
]
keepOnly([{targets}])
"""


def write_package(patches: list[Path], targets: list[str]) -> None:
    """Write the package: links to the unchanged folders, and copies of the others."""
    changed = combine(ROOT, patches)
    mutated = {path.parts[2] for path in changed}
    # In a package of another layout, the links would lead the next step into the real sources.
    if (PACKAGE / "Tests").is_dir() and not (PACKAGE / "Tests").is_symlink():
        shutil.rmtree(PACKAGE)
    for old in list(PACKAGE.glob("Sources/*/*")):
        if old.is_symlink():
            old.unlink()
        elif old.name not in mutated:
            shutil.rmtree(old)
    sources: dict[Path, str] = {}
    for module in ROOT.glob("Sources/*/*"):
        copy = PACKAGE / module.relative_to(ROOT)
        if module.name not in mutated:
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.symlink_to(module)
            continue
        sources |= {path.relative_to(ROOT): path.read_text() for path in module.rglob("*.swift")}
        for path in list(copy.rglob("*.swift")):
            if path.relative_to(PACKAGE) not in sources:
                path.unlink()
    for path, text in (sources | changed).items():
        write(PACKAGE / path, text)
    # A test compares a page with the code, and others start Redis.
    for name in ("Tests", "docs", ".venv"):
        if not (PACKAGE / name).is_symlink():
            (PACKAGE / name).symlink_to(ROOT / name)
    if (ROOT / "Package.resolved").exists():
        shutil.copy(ROOT / "Package.resolved", PACKAGE)
    manifest = (ROOT / "Package.swift").read_text()
    manifest += (ROOT / "dev/subset.swift").read_text()
    names = [", ".join(f'"{name}"' for name in sorted(some)) for some in (mutated, targets)]
    write(PACKAGE / "Package.swift", manifest + MANIFEST.format(mutated=names[0], targets=names[1]))


def write(path: Path, text: str) -> None:
    """Write the file only if it changes, so that it is not compiled again."""
    path.parent.mkdir(parents=True, exist_ok=True)
    if not path.exists() or path.read_text() != text:
        path.write_text(text)


def build(patches: list[Path], *, is_sample: bool) -> tuple[Path, Path]:
    """Build the simulator and the tests with these mutants, and return the paths of both programs.

    A sample plays few seeds and runs no tests, so it gets only a simulator, which is not optimised.
    """
    write_package(patches, ["Runner"] if is_sample else ["Runner", *TESTS])
    configuration = "debug" if is_sample else "release"
    flags = ["--build-system", "native", "-c", configuration, "-debug-info-format", "none"]
    # A sample is built beside tests with real clocks.
    flags += ["--jobs", "1", "--disable-index-store"] if is_sample else []
    for product in ["Runner"] if is_sample else ["Runner", "isthmusPackageTests"]:
        subprocess.run(
            ["swift", "build", *flags, "--product", product, "--package-path", PACKAGE], check=True
        )
    results = PACKAGE / ".build" / configuration
    return results / "Runner", results / "isthmusPackageTests.xctest"
