"""The private names of cloudpickle, Ray and Dask are in one table for each, and nowhere else."""

from __future__ import annotations

import ast
import re
from pathlib import Path

import pytest

from isthmus_bridge.base.adapters import CLOUDPICKLE
from isthmus_bridge.engines.dask.private_names import DASK
from isthmus_bridge.engines.ray.private_names import RAY

ROOT = Path(__file__).resolve().parents[2]
#: The last two run with a Python that may not have the package.
ALLOWED = (
    "base/adapters.py", "dask/private_names.py", "ray/private_names.py", "ray/local.py",
    "ray/driver/startup/sitecustomize.py",
)  # fmt: skip
SOURCES = [path for root in ("python/src", "bridge/src") for path in sorted((ROOT / root).rglob("*.py"))]

LIBRARIES = "cloudpickle|ray|dask|distributed"
LIBRARY = rf"(?<![\w.])({LIBRARIES})"
PRIVATE_PATH = re.compile(rf"{LIBRARY}(\.\w+)*[.:]_(?!_)")
PLACES = " ".join(place for adapter in (CLOUDPICKLE, DASK, RAY) for place in adapter.places.values())
KNOWN = set(re.findall(r"\b_[A-Za-z]\w+", PLACES))
OF_NAMED_TUPLES = {"_asdict", "_fields", "_make", "_replace"}
#: Of `sys` and xarray. test_patches.py checks such names.
OF_OTHERS = {"_getframe", "_manager"}


def private_uses(code: str, *, is_about_them: bool) -> list[str]:
    """In a file that `is_about_them`, any private attribute that it does not define counts as theirs."""
    if not is_about_them and not re.search(LIBRARIES, code):
        return []
    nodes = list(ast.walk(ast.parse(code)))
    docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
    defined = {node.name for node in nodes if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef))}
    found = []
    for node in nodes:
        paths, name = [], ""
        if isinstance(node, ast.Import):
            paths = [alias.name.replace("cloudpickle.cloudpickle", "cloudpickle._") for alias in node.names]
        elif isinstance(node, ast.ImportFrom) and not node.level:
            paths = [f"{node.module}.{alias.name}" for alias in node.names]
        elif isinstance(node, ast.Attribute) and node.attr.startswith("_"):
            if ast.unparse(node.value) not in {"self", "cls"}:
                paths, name = [ast.unparse(node)], node.attr
        elif isinstance(node, ast.Constant) and isinstance(node.value, str) and node not in docstrings:
            paths, name = [node.value], node.value if node.value in KNOWN else ""
        found += [path for path in paths if PRIVATE_PATH.search(path)]
        if is_about_them and re.match("_(?!_)", name) and name not in defined | OF_NAMED_TUPLES | OF_OTHERS:
            found.append(name)
    return found


def test_only_the_adapters_have_private_names() -> None:
    found = {}
    for path in SOURCES:
        if str(path).endswith(ALLOWED):
            continue
        is_about_them = not {"dask", "ray"}.isdisjoint(path.relative_to(ROOT).parts)
        if uses := private_uses(path.read_text(), is_about_them=is_about_them):
            found[str(path.relative_to(ROOT))] = uses
    assert found == {}


@pytest.mark.parametrize(
    "code",
    [
        "import cloudpickle.cloudpickle as base",
        "from ray._private import worker",
        "from ray.experimental.internal_kv import _internal_kv_put",
        "cloudpickle.cloudpickle._make_cell",
        "sys.modules.get('dask._task_spec')",
        "TEXT = 'def run():\\n    from ray._private import worker'",
    ],
)
def test_each_form_is_seen_anywhere(code: str) -> None:
    assert private_uses(code, is_about_them=False)


@pytest.mark.parametrize("code", ["client._gather(futures)", "vars(remote)['_default_options']"])
def test_the_fields_of_their_objects_are_seen(code: str) -> None:
    assert private_uses(code, is_about_them=True)
