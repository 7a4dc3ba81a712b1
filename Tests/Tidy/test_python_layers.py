"""The layers of the Python client and the bridge, and access to their private attributes."""

from __future__ import annotations

import ast
import graphlib
import re
from importlib.util import resolve_name
from pathlib import Path
from typing import NamedTuple

import pytest

PACKAGE = Path(__file__).resolve().parents[2] / "python" / "src" / "isthmus"
BRIDGE = Path(__file__).resolve().parents[2] / "bridge" / "src" / "isthmus_bridge"

#: The layers of each package, from the lowest up: a folder, with the public modules that belong to it. Each
#: may import only itself and earlier ones, even for type checkers.
LAYERS = {
    "isthmus": [
        *("_base errors", "_protocol", "_transport", "_values options", "_session future", "_tasks"),
        *("_services metrics", "_actors", "_engines", "_client client swift_bindings", "_native", "graph"),
        *("viz", "__init__", "ml", "celery", "hooks otel", "_commands backend_worker __main__"),
    ],
    "isthmus_bridge": [
        *("base __init__", "runtime cancellation", "pickles", "values", "tasks otel", "executors"),
        *("drivers", "packages", "backends", "engines", "bindings"),
    ],
}
RANKS = {
    (package, part): rank
    for package, layers in LAYERS.items()
    for rank, layer in enumerate(layers)
    for part in layer.split()
}
MODULES = {
    ".".join(path.relative_to(root.parent).with_suffix("").parts).removesuffix(".__init__"): path
    for root in (PACKAGE, BRIDGE)
    for path in sorted(root.rglob("*.py"))
}
OF_CLIENT = {module for module, path in MODULES.items() if path.is_relative_to(PACKAGE)}
#: `ml` is written against the public names, as a program is. These modules offer it to users all the same.
OFFERING_ML = {"isthmus", "isthmus._client.methods.gangs"}
#: The one place where the bridge loads the client.
PLUG_IN = ("isthmus_bridge.base.client_features", "isthmus._client.for_bridge")
#: The folders of each engine.
ENGINES = {
    "dask": ("isthmus._engines.dask", "isthmus_bridge.engines.dask"),
    "ray": ("isthmus._engines.ray", "isthmus_bridge.engines.ray"),
    "celery": ("isthmus.celery", "isthmus_bridge.engines.celery"),
}
#: Where a lower layer has met an object of an engine, and loads the module that knows it.
ENGINE_PLUG_INS = {
    ("isthmus._tasks.ties.collections", "isthmus._engines.dask.persisted"),
    ("isthmus._tasks.ties.functions", "isthmus._engines.ray.functions"),
    ("isthmus._tasks.ties.functions", "isthmus.celery._functions"),
    ("isthmus._tasks.ties.values", "isthmus._engines.ray.handles"),
    ("isthmus._values.pickling.handles", "isthmus._engines.dask.handles"),
    ("isthmus._values.pickling.handles", "isthmus._engines.ray.handles"),
    ("isthmus_bridge.backends.own_processes", "isthmus_bridge.engines.celery.own_process"),
    ("isthmus_bridge.backends.remote", "isthmus_bridge.engines.ray.references"),
    ("isthmus_bridge.tasks.graphs", "isthmus_bridge.engines.dask.settings"),
    ("isthmus_bridge.tasks.references", "isthmus_bridge.engines.ray.references"),
}


def rank_of(module: str) -> int:
    return RANKS[module.partition(".")[0], part_of(module)]


def engine_of(module: str) -> str | None:
    folders = ((engine, f"{folder}.") for engine, folders in ENGINES.items() for folder in folders)
    return next((engine for engine, folder in folders if f"{module}.".startswith(folder)), None)


def part_of(module: str) -> str:
    return f"{module}.__init__".split(".")[1]


def called_name(call: ast.Call) -> str:
    return getattr(call.func, "attr", "") or getattr(call.func, "id", "")


def imports(tree: ast.Module, package: str) -> set[str]:
    """Our modules that this code imports: in functions too, for type checkers, and by a constant name."""
    constants = {
        ast.unparse(node.target if isinstance(node, ast.AnnAssign) else node.targets[0]): node.value
        for node in tree.body
        if isinstance(node, (ast.Assign, ast.AnnAssign))
    }
    found = set()
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            found |= {alias.name for alias in node.names}
        elif isinstance(node, ast.ImportFrom):
            base = resolve_name("." * node.level + (node.module or ""), package)
            names = (f"{base}.{alias.name}" for alias in node.names)
            found |= {name if name in MODULES else base for name in names}
        elif isinstance(node, ast.Call) and called_name(node).endswith(("import_module", "__import__")):
            named = constants.get(ast.unparse(node.args[0]), node.args[0])
            if isinstance(named, ast.Constant):
                found.add(resolve_name(named.value, package))
    return found & MODULES.keys()


def private_names(tree: ast.Module) -> set[str]:
    """Private attributes that the classes of this module define."""
    found: set[str] = set()
    for kind in (node for node in ast.walk(tree) if isinstance(node, ast.ClassDef)):
        for node in ast.walk(kind):
            if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)):
                found.add(node.name)
            elif isinstance(node, ast.AnnAssign) and isinstance(node.target, ast.Name):
                found.add(node.target.id)
            elif isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store) and is_own(node):
                found.add(node.attr)
    # The standard library's locks have this one, and so does the client's wrapper of them.
    found.discard("_at_fork_reinit")
    return {name for name in found if name.startswith("_") and not name.endswith("__")}


def is_own(node: ast.Attribute) -> bool:
    return isinstance(node.value, ast.Name) and node.value.id in {"self", "cls"}


#: Attributes of objects of pandas, asyncio and `_socket` that have the same names as some of the bridge.
OF_LIBRARIES = {"template._values", "asyncio.Handle._run", "self._socket._accept"}


class Facts(NamedTuple):
    imported: set[str]
    private: set[str]
    #: Where it uses a private attribute of another object.
    touched: list[ast.Attribute]


@pytest.fixture(scope="module")
def facts() -> dict[str, Facts]:
    """This is a fixture because every runner imports this file, and only one runs its tests."""
    found = {}
    for module, path in MODULES.items():
        tree = ast.parse(path.read_text())
        attributes = (node for node in ast.walk(tree) if isinstance(node, ast.Attribute))
        found[module] = Facts(
            imports(tree, module if path.stem == "__init__" else module.rpartition(".")[0]),
            private_names(tree),
            [node for node in attributes if node.attr.startswith("_") and not is_own(node)],
        )
    return found


@pytest.fixture(scope="module")
def edges(facts: dict[str, Facts]) -> set[tuple[str, str]]:
    """Each module with each that it imports."""
    return {
        (module, imported)
        for module in MODULES
        for imported in facts[module].imported
        if not (module in OFFERING_ML and part_of(imported) == "ml")
    }


def test_each_module_is_in_a_layer() -> None:
    assert {(module.partition(".")[0], part_of(module)) for module in MODULES} == set(RANKS)


def test_a_layer_imports_only_earlier_ones(edges: set[tuple[str, str]]) -> None:
    inside = {(one, other) for one, other in edges if (one in OF_CLIENT) == (other in OF_CLIENT)}
    assert {(one, other) for one, other in inside if rank_of(one) < rank_of(other)} == ENGINE_PLUG_INS


@pytest.mark.parametrize(("module", "plug_in"), sorted(ENGINE_PLUG_INS))
def test_the_part_of_an_engine_is_loaded_on_first_use(module: str, plug_in: str) -> None:
    tree = ast.parse(MODULES[module].read_text())
    tree.body = [node for node in tree.body if not isinstance(node, (ast.FunctionDef, ast.ClassDef))]
    assert plug_in not in imports(tree, module.rpartition(".")[0])


def test_the_folder_of_an_engine_imports_none_of_another(edges: set[tuple[str, str]]) -> None:
    assert [edge for edge in edges if len({*map(engine_of, edge)} - {None}) > 1] == []


def test_only_the_folders_of_an_engine_import_its_library() -> None:
    statement = re.compile(r"""(?m)(?:^\s*(?:from|import) |import_module\(f?["'])(\w+)[.\s"']""")
    engines = {"distributed": "dask", "kombu": "celery", "billiard": "celery"} | {one: one for one in ENGINES}
    found = {
        module
        for module, path in MODULES.items()
        for library in statement.findall(path.read_text())
        if engines.get(library, engine_of(module)) != engine_of(module)
    }
    # This module is sent to the workers of Ray and Dask as one text.
    assert found == {"isthmus._engines.hosting.node"}


def test_viz_imports_only_public_names_of_graph(edges: set[tuple[str, str]]) -> None:
    assert [edge for edge in edges if part_of(edge[0]) == "viz" and ".graph." in edge[1]] == []


def test_one_module_of_the_bridge_loads_the_client(edges: set[tuple[str, str]]) -> None:
    assert {edge for edge in edges if edge[0] not in OF_CLIENT and edge[1] in OF_CLIENT} == {PLUG_IN}


def test_there_are_no_import_circles(edges: set[tuple[str, str]]) -> None:
    sorter = graphlib.TopologicalSorter(dict.fromkeys(MODULES, ()))
    for edge in edges - {PLUG_IN} - ENGINE_PLUG_INS:
        sorter.add(*edge)
    # Raises `CycleError` with the modules of a circle.
    assert set(sorter.static_order()) == set(MODULES)


@pytest.mark.parametrize(
    "code",
    [
        "def late(): import isthmus.client",
        "from .. import client",
        "if TYPE_CHECKING: from ..client import Client",
        "importlib.import_module('isthmus.client').Client",
        "NAME = '..client'; import_module(NAME, __package__)",
        "__import__('isthmus.client')",
    ],
)
def test_each_form_of_import_is_seen(code: str) -> None:
    assert imports(ast.parse(code), "isthmus._base") == {"isthmus.client"}


@pytest.mark.parametrize("root", [PACKAGE, BRIDGE], ids=lambda root: root.name)
def test_private_attributes_are_used_only_by_their_module(facts: dict[str, Facts], root: Path) -> None:
    modules = [module for module, path in MODULES.items() if path.is_relative_to(root)]
    private = {name for module in modules for name in facts[module].private}
    touched = [
        f"{module}, line {node.lineno}: {ast.unparse(node)}"
        for module in modules
        for node in facts[module].touched
        if node.attr in private and node.attr not in facts[module].private
        if not (root == BRIDGE and ast.unparse(node) in OF_LIBRARIES)
        if ast.unparse(node) != "self.parallel._lock"  # of joblib
    ]
    assert not touched
