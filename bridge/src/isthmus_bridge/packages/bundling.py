"""Makes a folder with a Swift program, its resources and its Python packages; `bundle.py` describes it.

A program with IsthmusEmbedded replaces itself by this file if `ISTHMUS_MAKE_BUNDLE` is set. The arguments are
the program, the folder, and the descriptor of a file with the client's request, which may be empty.
"""

from __future__ import annotations

import compileall
import importlib.util
import json
import os
import py_compile
import shutil
import signal
import sys
import tempfile
import uuid
from pathlib import Path
from typing import Any

if __name__ == "__main__":
    # The program's own packages come first, and the modules beside this file are not top-level ones.
    _HERE = Path(__file__).resolve().parent
    sys.path[:] = [str(_HERE.parents[1]), *(path for path in sys.path if Path(path).resolve() != _HERE)]

from isthmus_bridge.packages import bundle, essentials, local, plans


def _say(_word: str, text: str) -> None:
    for line in text.splitlines():
        print("isthmus:", "".join(one if one.isprintable() else " " for one in line), file=sys.stderr)


def _has_python(folder: Path) -> bool:
    return any(folder.rglob("*.py")) or any(folder.rglob("pyproject.toml"))


def _copy(source: Path, target: Path) -> None:
    """Links are followed, because they may lead out of the bundle.

    A folder of Python loses what shipping leaves out, such as the secrets in `.env`. Other resources stay
    whole, because a web server needs its `.well-known`.
    """
    projects = [child for child in source.iterdir() if _has_python(child)]

    def is_wanted(path: Path) -> bool:
        if any(project in path.parents for project in projects) and not local.is_searched(str(path)):
            return False
        # In a clone, `isthmus/bin` has a relative link into the build, whose copy leads nowhere.
        return path.name != "__pycache__" and path.exists()

    def left_out(folder: str, names: list[str]) -> list[str]:
        return [name for name in names if not is_wanted(Path(folder, name))]

    shutil.copytree(source, target, ignore=left_out)


def _add_environment(plan: plans.Plan, target: Path) -> dict[str, Any]:
    """Returns what `bundle.json` says about it."""
    # It needs what `essentials` has fetched.
    from isthmus_bridge.packages import building

    source = Path(building.provide(plan, _say))
    for file in (source / bundle.SITE).glob("*.dist-info/direct_url.json"):
        if json.loads(file.read_text("utf-8")).get("dir_info", {}).get("editable"):
            raise plans.PackagesError(
                f"{file.parent.stem} is editable, so its code would stay behind: name its wheel instead"
            )

    def of_this_machine(folder: str, names: list[str]) -> list[str]:
        own = ["__pycache__"]
        if Path(folder) in {source, source / "bin", source / bundle.SITE}:
            # The links lead to the interpreter, and to what the worker has lent.
            own += [name for name in names if os.path.islink(f"{folder}/{name}")]
            own += ["pyvenv.cfg", "_isthmus.pth", "_isthmus_path.py", "_virtualenv.pth", "_virtualenv.py"]
            own += [".gitignore", ".lock", "CACHEDIR.TAG"]
        if Path(folder) == source / "bin":
            own += [name for name in names if name.split(".")[0] in {"activate", "activate_this"}]
        return own

    shutil.copytree(source, target, ignore=of_this_machine)
    scripts = sorted(one.name for one in target.glob("bin/*") if _is_script(one))
    return {
        "request": bundle.summary(plan),
        "program": bundle.PROGRAM,
        "prefix": str(source),
        "scripts": scripts,
    }


def _is_script(path: Path) -> bool:
    if not path.is_file():
        return False
    with open(path, "rb") as file:
        return file.read(2) == b"#!"


def _resource_folders(program: Path) -> list[Path]:
    """Swift Build gives them the first suffix, and SwiftPM's native build system the second."""
    return [*program.parent.glob("*.bundle"), *program.parent.glob("*.resources")]


def _fill(folder: Path, program: Path, plan: plans.Plan | None) -> None:
    folder.mkdir()
    shutil.copy(program, folder)
    for resources in _resource_folders(program):
        _copy(resources, folder / resources.name)
    packages = folder / bundle.FOLDER.relative_to(program.parent)
    cloudpickle = importlib.util.find_spec("cloudpickle")
    assert cloudpickle is not None
    _copy(Path(str(cloudpickle.origin)).parent, packages / "essentials/cloudpickle")
    about = {"format": bundle.FORMAT, "id": uuid.uuid4().hex, "python": bundle.kind_of_python()}
    about |= {"request": {}} if plan is None else _add_environment(plan, packages / "environment")
    (packages / "bundle.json").write_text(json.dumps(about, indent=2), "utf-8")
    # Python cannot keep what it compiles in a read-only copy, and copying changes the times that it would
    # compare. Some packages have files that are no valid Python and are never imported.
    _say("progress", "compiling the Python files")
    mode = py_compile.PycInvalidationMode.CHECKED_HASH
    compileall.compile_dir(packages.parent, quiet=2, invalidation_mode=mode)


def _make(program: Path, folder: Path, request: bytes) -> None:
    if bundle.FOLDER.exists():
        raise plans.PackagesError(f"{program} is in a bundle already: run the program of the build folder")
    if os.path.lexists(folder) and (not folder.is_dir() or any(folder.iterdir())):
        raise plans.PackagesError(f"{folder} exists: remove it, or name another folder")
    if any(folder.is_relative_to(one) for one in _resource_folders(program)):
        raise plans.PackagesError(f"{folder} is in the resources that it would contain: name another folder")
    plan = plans.of(request) if request else None
    if fetched := essentials.fetch(needs_uv=plan is not None):
        sys.path.insert(0, str(fetched))
    if plan is not None and plan.files and not Path(plan.folder).is_relative_to(program.parent):
        _say("note", f"{plan.folder} is no resource of the program, so you have to copy it along")
    folder.parent.mkdir(parents=True, exist_ok=True)
    # Nobody gets half a bundle.
    with tempfile.TemporaryDirectory(prefix=f".{folder.name}-", dir=folder.parent) as scratch:
        _fill(Path(scratch, "new"), program, plan)
        os.rename(Path(scratch, "new"), folder)
    _say("progress", f"the bundle is ready: {folder / program.name} runs with {bundle.kind_of_python()}")


def _main() -> None:
    essentials.check_version()
    # A server blocks and ignores these signals to handle them itself, and this process has inherited that.
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: sys.exit("isthmus: the bundle was not made"))
    signal.pthread_sigmask(signal.SIG_SETMASK, [])
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    program, folder, descriptor = sys.argv[1:]
    with open(int(descriptor), "rb") as file:
        file.seek(0)
        request = file.read()
    try:
        _make(Path(program), Path(folder).resolve(), request)
    except (plans.PackagesError, OSError) as error:
        sys.exit(f"isthmus: the bundle cannot be made: {error}")


if __name__ == "__main__":
    _main()
