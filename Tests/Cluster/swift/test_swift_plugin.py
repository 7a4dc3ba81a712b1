"""The SwiftPM plugin: its command in a Python without packages, and its part in `swift build`.

PluginTests.swift calls what it generates.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from kit.cluster import RELEASE, ROOT
from plugin_folder import Folder

from isthmus_bridge.bindings.building import command
from isthmus_bridge.executors import suitability

pytestmark = pytest.mark.xdist_group("swift-plugin")


@pytest.fixture
def folder(tmp_path):
    return Folder(tmp_path)


def test_libraries_that_are_not_installed_leave_the_types(folder):
    source = """
        from __future__ import annotations
        from typing import TYPE_CHECKING
        import isthmus, numpy as np, torch
        import torch.nn.functional as F
        from numpy.typing import NDArray
        from torch import nn
        from typing_extensions import Literal
        if TYPE_CHECKING:
            import pandas as pd
        DEVICE = "cuda" if torch.cuda.is_available() else "cpu"

        class Net(nn.Module):
            dropout = nn.Dropout(0.5)
            def __init__(self, width: int, device: str = DEVICE): ...
            @isthmus.batched(4)
            @torch.no_grad()
            def score(self, row: list[NDArray[np.float32]]) -> list[float]: ...

        def _quietly(function):
            return torch.no_grad()(function)

        @_quietly
        @torch.inference_mode
        @torch.retry(ValueError)
        def table(side: Literal["left", "right"], x: np.ndarray | None) -> pd.DataFrame: ...
        """
    assert (folder.build(shop=source), folder.said) == (0, "")
    assert "func score(row: NDArray, options: TaskOptions? = nil) async throws -> Double" in folder.text
    assert "static func make(width: Int, device: String? = nil)" in folder.text
    assert 'batching: ["score": 4]' in folder.text
    assert "static func table(side: TableSide, x: NDArray?) -> Isthmus.TaskCall<DataFrame>" in folder.text


def test_each_handle_is_a_warning_at_its_line(folder):
    source = """
        import dataclasses, torch
        def double(x: torch.Tensor | None) -> int: ...
        def plain(x) -> int: ...
        @dataclasses.dataclass
        class Sample:
            x: torch.Tensor
        class Model:
            def __init__(self):
                self.weights = torch.load("x")
            def run(self) -> "list[torch.Tensor]": ...
        """
    assert folder.build(shop=source) == 0
    lines = {line.partition(": warning: ")[0]: line for line in folder.said.splitlines()}
    assert set(lines) == {"shop.py:2:1", "shop.py:3:1", "shop.py:5:1", "shop.py:10:1"}
    assert "does not have torch: if that type is a record" in lines["shop.py:2:1"]
    assert lines["shop.py:3:1"].endswith("parameter x: no hint")
    assert "weights" not in folder.said


@pytest.mark.parametrize(
    ("library", "head"),
    [
        ("pydantic", "class Order(pydantic.BaseModel)"),
        ("attrs", "@attrs.define\nclass Order"),
    ],
)
def test_a_record_of_a_missing_library_stops_the_build_until_that_is_installed(folder, library, head):
    source = f"import {library}\n{head}:\n    count: int\ndef place(order: Order) -> int: ...\n"
    assert folder.build(shop=source) == 1
    assert f"error: the fields of Order depend on {library}." in folder.said
    assert "install its package" in folder.said
    assert (folder.build("-B"), folder.said) == (0, "")
    assert "struct Order: Codable" in folder.text


def test_the_build_does_none_of_the_work_of_a_module(folder, tmp_path):
    source = f"""
        import collections, enum, functools, os, pathlib, sys, typing
        from _parts import app
        def _load():
            open({str(tmp_path / "ran")!r}, "w")
        _load()
        model, other = _load()
        functools.partial(_load)()
        LIMIT: int = int(os.environ["NOT_SET"])
        base = pathlib.Path(__file__).parent
        if not os.getenv("NOT_SET"):
            raise SystemExit(1)
        while True:
            pass
        with open("missing") as file:
            words = file.read()
        Size = enum.Enum("Size", {{"SMALL": "s"}})
        Id = typing.NewType("Id", int)
        @app.route("/")
        def home(id: Id) -> int: ...
        def find(id: Id, size: Size, path: str = base / words, more: int = _load()) -> int: ...
        """
    assert (folder.build(shop=source, _parts="import flask\napp = flask.Flask('x')"), folder.said) == (0, "")
    assert not (tmp_path / "ran").exists()
    assert "func limit() async throws -> Int" in folder.text
    assert "static func find(id: Int, size: Size, path: String? = nil, more: Int? = nil)" in folder.text
    assert not list(folder.path.rglob("__pycache__"))


def test_each_public_module_and_package_gets_a_type(folder):
    function = "def f() -> int: ...\n"
    modules = dict.fromkeys(["shop", "_private", "test_shop", "tools__prices"], function)
    (folder.path / "tools").mkdir(parents=True)
    (folder.path / "tools/__init__.py").touch()
    assert folder.build(**modules, hidden=f"__all__ = []\n{function}") == 0
    assert re.findall(r"(\w+): PythonProject", folder.text) == ["Shop", "Tools"]
    assert "static var prices: PricesModule.Type" in folder.text
    assert 'call(in: "tools.prices")' in folder.text


@pytest.mark.parametrize(
    ("name", "source", "said"),
    [
        ("_helper", "x = 1\ndef f(:\n", "_helper.py:2:7: error: SyntaxError"),
        ("other", "x = 1\nclass A(B): ...", "other.py:2:1: error: NameError"),
        ("other", "\n\nfrom shop import nothing", "other.py:2:1: error: ImportError"),
        ("os", "def f() -> int: ...", "Python has its own module os"),
        (
            "other",
            "import isthmus\n@isthmus.batched\ndef f(): ...",
            ":1: error: TypeError: batched",
        ),
        ("other", "import isthmus\n@isthmus.batched(2)\ndef f(): ...", "other.py:2:1: error: f is batched"),
    ],
)
def test_a_mistake_is_an_error_at_its_line(folder, name, source, said):
    assert folder.build(shop="def f() -> int: ...", **{name: source}) == 1
    assert said in folder.said
    assert not folder.text


def test_a_batched_method_whose_calls_cannot_be_joined_is_refused(folder):
    reasons = {
        "(self, x: int) -> list[int]": "it needs a parameter list[...]",
        "(self, x: list[int]) -> int": "it has to return list[...]",
        "(self, x) -> list[int]": "it needs one signature whose hints are all values",
        "(self, x: list[int], y: tuple[int, int]) -> list[int]": "y has to be a list[...] without a default",
        "(self, x: list[int], y: list[int] | None) -> list[int]": "y has to be",
        "(self, x: list[int], y: list[int] = []) -> list[int]": "it has to say which of x, y have one",
        "(self, x: list[int], y: list[int]) -> list[int]": "it has to say which of x, y have one element for "
        'each caller, as in @isthmus.batched(2, columns=["x"])',
        "(self, x: list[int] = []) -> list[int]": "x has to be a list[...] without a default",
        "(self, x: list[int], *y: int) -> list[int]": "y has to be",
    }
    methods = "".join(f"    @batched(2)\n    def f{at}{one}: ...\n" for at, one in enumerate(reasons))
    assert folder.build(shop=f"from isthmus import batched\nclass A:\n{methods}") == 1
    for at, reason in enumerate(reasons.values()):
        assert f"shop.py:{3 + 2 * at}:1: error: A.f{at} is batched, so {reason}" in folder.said


def test_the_marker_names_the_columns_and_other_lists_are_settings(folder):
    source = """
        import isthmus
        class A:
            @isthmus.batched(2, columns=[{!r}])
            def choose(self, labels: list[str], text: list[str], more: list[int] | None = None
            ) -> list[str]: ...
        """
    assert (folder.build(shop=source.format("text")), folder.said) == (0, "")
    assert "func choose(labels: [String], text: String, more: [Int]? = nil, options:" in folder.text
    assert 'listSettings: ["0", "more"]' in folder.text
    assert folder.build(shop=source.format("texts")) == 1
    assert "have to be among labels, text, more, and texts is not" in folder.said


def test_a_function_that_a_call_makes_is_a_warning_at_its_line(folder):
    source = """
        import functools, jax, logging, typing
        def _scaler(by):
            def scale(x: int) -> int: ...
            return functools.cache(scale)
        def _chosen() -> typing.Callable[[int], int]: ...
        def _load():
            return sorted([], key=lambda one: one)
        def plain(x: int) -> int: ...
        double = _scaler(2)
        chosen = _chosen()
        fast = jax.jit(plain)
        _own, model, log = _scaler(3), _load(), logging.getLogger()
        """
    assert folder.build(shop=source) == 0
    found = re.findall(r"shop.py:(\d+):1: warning: Swift gets no typed function (\w+)", folder.said)
    assert found == [("9", "double"), ("10", "chosen"), ("11", "fast")]
    assert len(folder.said.splitlines()) == len(found)


def test_an_unknown_decorator_is_a_warning_where_it_could_hide_a_hint_that_matters(folder):
    source = """
        import enum, retrying, torch
        Size = enum.Enum("Size", {"SMALL": "s"})
        @retrying.retry
        def plain(names: list[str], count: int | None) -> Size: ...
        @retrying.retry(3)
        def price(count: int, size: Size) -> int: ...
        class Model:
            @torch.no_grad()
            def known(self, size: Size) -> int: ...
            @retrying.retry
            def area(self, sides: list[tuple[int, int]]) -> int: ...
        """
    assert folder.build(shop=source) == 0
    found = re.findall(r"shop.py:(\d+):1: warning: .* retrying.retry of .*wraps, (\w+) arrives", folder.said)
    assert found == [("5", "size"), ("10", "sides")]
    assert len(folder.said.splitlines()) == len(found)


def test_another_version_of_python_stops_the_build_with_one_sentence():
    assert command.VERSIONS == suitability.VERSIONS
    script = "import runpy, sys; sys.version_info = (3, 15, 0); runpy.run_path(sys.argv[1], None, '__main__')"
    words = [sys.executable, "-c", script, command.__file__]
    done = subprocess.run(words, capture_output=True, text=True, check=False)
    assert done.returncode == 1
    assert done.stderr == (
        f"error: {sys.executable} is Python 3.15, and Isthmus needs 3.10 to 3.14: name such a Python in "
        "ISTHMUS_PYTHON\n"
    )


HEAD = "// swift-tools-version:6.2\nimport PackageDescription\n"
PLUGIN = """let package = Package(
    name: "isthmus", products: [.plugin(name: "IsthmusBindings", targets: ["IsthmusBindings"])],
    targets: [.plugin(name: "IsthmusBindings", capability: .buildTool(),
        path: "Sources/Plugins/IsthmusBindings")])
"""
USER = """let package = Package(
    name: "App", dependencies: [.package(url: "file://{}", from: "1.0.0")],
    targets: [.target(
        name: "App", swiftSettings: [.unsafeFlags({})],
        plugins: [.plugin(name: "IsthmusBindings", package: "isthmus")])])
"""


def importing_flags() -> list[str]:
    """What the compiler needs to import the library from the build under test."""
    maps = [
        *(path for path in RELEASE.glob("C*.build/module.modulemap") if "-tool" not in path.parent.name),
        *ROOT.glob("Sources/*/*/module.modulemap"),
    ]
    words = (word for one in maps for word in ("-Xcc", f"-fmodule-map-file={one}"))
    return ["-I", f"{RELEASE}/Modules", *words]


def test_the_code_for_the_awkward_modules_of_the_other_tests_compiles(folder, tmp_path):
    shutil.copytree(ROOT / "Tests/Support/BoundModules", folder.path)
    source = """
        import dataclasses
        @dataclasses.dataclass
        class TaskInput:
            x: int
            def grow(self, by: "TaskInput") -> "Model": ...
        @dataclasses.dataclass
        class Model:
            def __call__(self, options: TaskInput) -> None: ...
        def run(x: TaskInput) -> None: ...
        """
    assert folder.build("-B", model=source) == 0
    (tmp_path / "Bundle.swift").write_text("import Foundation\nextension Bundle { static let module = main }")
    words = ["swiftc", "-typecheck", "-swift-version", "6", "-warnings-as-errors", *importing_flags()]
    subprocess.run([*words, folder.swift, tmp_path / "Bundle.swift"], check=True)


def user_package(root: Path) -> Path:
    """It depends on a release that has only the plugin, and imports the library from the build under test."""
    release, package = root / "isthmus", root / "App"
    for part in ("Sources/Plugins", "bridge/src"):
        shutil.copytree(ROOT / part, release / part, ignore=shutil.ignore_patterns("__pycache__"))
    (release / "Package.swift").write_text(HEAD + PLUGIN)
    git = "git init -q && git add -A && git -c user.name=a -c user.email=a@b commit -qm a && git tag 1.0.0"
    subprocess.run(git, shell=True, cwd=release, check=True)
    (package / "Sources/App/python").mkdir(parents=True)
    (package / "Package.swift").write_text(HEAD + USER.format(release, json.dumps(importing_flags())))
    return package


@pytest.mark.timeout(900)
# The preview of Swift Build in Swift 6.3 sometimes crashes in libdispatch while it plans a build.
@pytest.mark.parametrize("build_system", ["native", pytest.param("swiftbuild", marks=pytest.mark.long)])
@pytest.mark.long
def test_a_build_does_only_what_an_edit_of_python_requires(tmp_path, build_system):
    package = user_package(tmp_path)
    (package / "Sources/App/Caller.swift").write_text("\nfunc call() { _ = Shop.price(count: 3) }\n")
    python, runs = tmp_path / "python", tmp_path / "runs"
    python.write_text(f'#!/bin/sh\nprintf "$PYTHONPATH" >>{runs}\nexec {sys.executable} -S "$@"\n')
    python.chmod(0o755)
    words = ["swift", "build", "--build-system", build_system, "--disable-index-store"]

    def build(python=python, **modules):
        for name, text in modules.items():
            (package / f"Sources/App/python/{name}.py").write_text(text)
        runs.write_text("")
        done = subprocess.run(
            [*words, "-debug-info-format", "none"], cwd=package,
            env=os.environ | {"ISTHMUS_PYTHON": str(python), "PYTHONPATH": "."}, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT, text=True, check=False,
        )  # fmt: skip
        return done.returncode, len(runs.read_text()), done.stdout

    def objects():
        return {path: path.stat().st_mtime_ns for path in package.glob(".build/**/*.o")}

    status, count, said = build(shop="def price(count: int) -> int: return 1")
    assert (status, count) == (0, 1), said
    # Swift 6.4 warns of its native build system, and Swift Build of a flag that it gives to the linker.
    warnings = [line for line in said.splitlines() if "warning" in line]
    assert not [line for line in warnings if not re.search("--build-system|-rdynamic", line)]
    products = Path(subprocess.check_output([*words, "--show-bin-path"], cwd=package, text=True).strip())
    (resources,) = products.glob("App_App.*/python")
    compiled = objects()
    assert compiled
    assert build()[:2] == (0, 0)

    assert build(shop="def price(count: int) -> int: return 2")[:2] == (0, 1)
    assert (resources / "shop.py").read_text().endswith("return 2")
    assert build(_helper="")[:2] == (0, 1)
    assert (resources / "_helper.py").exists()
    (package / "Sources/App/python/_helper.py").unlink()
    assert build()[:2] == (0, 1)
    assert not (resources / "_helper.py").exists()
    assert objects() == compiled

    status, _, said = build(shop="def price(count: str) -> int: return 2")
    assert status == 1
    assert "Caller.swift:2:" in said
    status, _, said = build(shop="\n\ndef price(")
    assert status == 1
    assert f"{package}/Sources/App/python/shop.py:3:10: error: SyntaxError" in said
    status, _, said = build(python="no-python")
    assert status == 1
    assert "there is no no-python: install Python" in said


@pytest.fixture
def manifest(tmp_path):
    def manifest(text, **variables):
        (tmp_path / "Package.swift").write_text(text)
        own = {name: value for name, value in os.environ.items() if name != "ISTHMUS_BUILD_TARGETS"}
        words = ["swift", "package", "dump-package"]
        return subprocess.check_output(words, cwd=tmp_path, env=own | variables, text=True)

    return manifest


def test_warnings_are_errors_only_in_our_own_builds(manifest):
    text = (ROOT / "Package.swift").read_text()
    assert "treatAllWarnings" not in manifest(text)
    assert "treatAllWarnings" in manifest(text, ISTHMUS_BUILD_TARGETS="Isthmus")


def test_on_another_system_each_library_is_one_error(manifest):
    package = json.loads(manifest((ROOT / "Package.swift").read_text().replace("#if !os(Linux)", "#if true")))
    assert package["dependencies"] == []
    targets = {one["name"]: one["targets"] for one in package["products"]}
    assert targets.pop("IsthmusBindings") == ["IsthmusBindings"]
    assert targets["IsthmusEmbedded"] == ["UnsupportedPlatform"]
    assert {one["name"] for one in package["targets"]} == {"IsthmusBindings", "UnsupportedPlatform"}
