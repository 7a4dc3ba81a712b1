"""Cached tasks and pipelines when client, executors and files do not have the same code or data."""

from __future__ import annotations

import argparse
import hashlib
import importlib
import os
import py_compile
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from kit.cluster import eventually

from isthmus import Client
from isthmus._client.cached_tasks import limits
from isthmus.ml import Pipeline
from isthmus_bridge.tasks.cached import entries, libraries
from isthmus_bridge.tasks.cached.directory import Directory
from isthmus_bridge.tasks.cached.keys import KeyHasher
from isthmus_bridge.tasks.cached.values import encoded


class Project:
    """A folder that this process and the executors import from."""

    def __init__(self, folder: Path, client: Client) -> None:
        self.folder, self.client = folder, client

    def write(self, name: str, text: str) -> None:
        (self.folder / f"{name}.py").write_text(text)

    def load(self, name: str, text: str) -> Any:
        """As a new run of a program would."""
        self.write(name, text)
        sys.modules.pop(name, None)
        importlib.invalidate_caches()
        return importlib.import_module(name)

    def call(self, function: Any, *args: Any, cache: Any = True) -> tuple[Any, str]:
        future = self.client.options(cache=cache).submit(function, *args)
        value = future.result()
        assert future.outcome is not None
        return value, future.outcome.detail


@pytest.fixture(scope="module")
def shared_project(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Project]:
    folder = tmp_path_factory.mktemp("project")
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(folder)
        patch.setattr(sys, "dont_write_bytecode", True)
        patch.setenv("PYTHONDONTWRITEBYTECODE", "1")
        with Client(slots=1) as client:
            yield Project(folder, client)


@pytest.fixture
def project(shared_project: Project) -> Project:
    """What an executor has imported for one test would decide which results it stores for the next."""
    shared_project.client.restart_executors()
    return shared_project


def script(text: str) -> dict[str, Any]:
    names: dict[str, Any] = {"__name__": "__main__"}
    exec(text, names)
    return names


@pytest.mark.parametrize("name", ["edited_source", "edited_setting"])
def test_an_old_executor_stores_nothing_for_the_new_code(project: Project, name: str) -> None:
    def version(rate: str) -> str:
        (project.folder / "rate").write_text(rate)
        value = repr(rate) if name == "edited_source" else "Path(__file__).with_name('rate').read_text()"
        head = "from decimal import Decimal\nfrom pathlib import Path\n"
        return f"{head}RATE = Decimal({value})\ndef tax(n): return n * RATE"

    tax = project.load(name, version("0.19")).tax
    assert project.call(tax, 100, cache=False) == (19, "")
    project.write(name, version("0.21"))
    assert project.call(tax, 100) == (19, "")
    project.client.restart_executors()
    assert [project.call(tax, 100) for _ in "12"] == [(21, ""), (21, "cached")]


def test_versions_of_shipped_code_and_data_keep_their_results(project: Project, tmp_path: Path) -> None:
    gross = script("def f():\n import edited_shipped as s\n return s.NET + s.VAT")["f"]
    (package := tmp_path / "edited_shipped").mkdir()
    found = []
    for net, vat in [(100, 19), (100, 21), (100, 19), (200, 19)]:
        (package / "net").write_text(str(net))
        (package / "__init__.py").write_text(f"VAT = {vat}\nNET = int(open(__path__[0] + '/net').read())")
        with Client(project.client.address, py_modules=[package]) as client:
            found.append(Project(tmp_path, client).call(gross))
    assert found == [(119, ""), (121, ""), (119, "cached"), (219, "")]


@pytest.mark.parametrize("way", ["own", "all", "command", "another client"])
def test_the_client_forgets_its_answers_with_a_restart(project: Project, way: str, monkeypatch) -> None:
    monkeypatch.setattr(limits, "ANSWER_LEASE_SECONDS", 3600)
    client, name = project.client, f"edited_{way}"
    project.load(name, "def add(n): return n + 2")
    total = script(f"def f(n): return __import__({name!r}).add(n)")["f"]

    def is_answered() -> bool:
        future = client.options(cache=True).submit(total, 100)
        return future.result() == 102 and not future.sequence

    eventually(is_answered, "the client answers")
    project.write(name, "def add(n): return n + 3")
    if way in {"own", "all"}:
        (client.restart_executors if way == "own" else client.restart_all_executors)()
    elif way == "another client":
        program = f"import isthmus; isthmus.Client({client.address!r}).restart_all_executors()"
        subprocess.check_output([sys.executable, "-c", program])
    else:
        subprocess.check_output(
            [os.environ["ISTHMUS_BINARY"], "restart-executors", "--control", client.control]
        )
    assert project.call(total, 100)[0] == 103


def test_old_bytecode_is_not_taken_for_the_source(project: Project) -> None:
    rate = script("def f(): return __import__('edited_bytecode').RATE")["f"]
    project.write("edited_bytecode", "RATE = 19")
    mode = py_compile.PycInvalidationMode.UNCHECKED_HASH
    compiled = py_compile.compile(str(project.folder / "edited_bytecode.py"), invalidation_mode=mode)
    project.write("edited_bytecode", "RATE = 21")
    assert project.call(rate) == (19, "")
    os.unlink(str(compiled))
    project.client.restart_executors()
    assert project.call(rate) == (21, "")


def test_the_class_of_an_argument_counts(project: Project) -> None:
    text = "class Cart:\n def total(self, name): return globals()[name]\nsmall = "
    total = script("def f(cart): return cart.total('small')")["f"]
    cart = project.load("edited_class", text + "1").Cart()
    assert project.call(total, cart) == (1, "")
    project.write("edited_class", text + "2")
    project.client.restart_executors()
    assert project.call(total, cart) == (2, "")


def test_nested_tasks_count_once_all_executors_have_one_version(project: Project) -> None:
    text = "import isthmus\ndef outer(): return isthmus.get_client().submit(inner).result()\ninner = lambda: "
    project.call(abs, 1, cache=False)
    outer = project.load("edited_nested", text + "1").outer
    assert "call restart_executors()" in project.call(outer)[1]
    project.write("edited_nested", text + "2")
    project.client.restart_executors()
    assert [project.call(outer) for _ in "12"] == [(2, ""), (2, "cached")]


@pytest.mark.parametrize(
    "text",
    [
        "LIMIT = {}\ndef bring(): LIMIT\ndef f(): return globals()['LIMIT']",
        "def bring(): pass\ndef f():\n '{}'\n return int(f.__doc__)",
        "class B: pass\nclass C(B): n = {}\ndef bring(): C\ndef f(): return B.__subclasses__()[-1].n",
    ],
)
def test_what_a_function_of_a_script_finds_by_itself_counts(project: Project, text: str) -> None:
    for number in (1, 2):
        names = script(text.format(number))
        project.call(names["bring"], cache=False)
        assert [project.call(names["f"]) for _ in "12"] == [(number, ""), (number, "cached")]


STEPS = """
import dataclasses, functools, logging
from isthmus.ml import Pipeline
log = logging.getLogger(__name__)
pipeline = Pipeline(__file__ + ".runs")
def timed(function):
    @functools.wraps(function)
    def wrapper(*args, **kwargs):
        return function(*args, **kwargs)
    return wrapper
@pipeline.step
@timed
def load():
    report = {"report": 1, "file": "report.csv"}
    return report
def train(load): return load["report"]
pipeline.step(train)
SCALE = 7
@dataclasses.dataclass
class Style:
    width: int = 7
@pipeline.step(metrics=True)
@timed
def report(train): return train * SCALE + Style().width + 7
if __name__ == "__main__":
    print(pipeline.run(), report(7))
"""


def test_an_edit_of_the_last_step_leaves_the_others_cached(project: Project) -> None:
    client = project.client
    assert project.load("edited_steps", STEPS).pipeline.run(client=client)["report"] == 21
    pipeline = project.load("edited_steps", "import csv" + STEPS.replace("7", "8")).pipeline
    client.restart_executors()
    run = pipeline.run(client=client)
    assert (run["report"], run.computed) == (24, ["report"])
    pipeline.clear("load", client=client)
    assert pipeline.run(client=client).computed == ["load"]
    with pytest.raises(ValueError, match="no step 'lod'"):
        pipeline.clear("lod")


@pytest.mark.parametrize("decorator", ["", "@isthmus.task"])
def test_steps_expire_and_are_refreshed_and_cleared(project: Project, tmp_path: Path, decorator: str) -> None:
    draw = script(f"import isthmus, os\n{decorator}\ndef draw(): return os.urandom(8)")["draw"]
    pipeline = Pipeline(tmp_path)

    def run(**options: Any) -> Any:
        pipeline.step(draw, version=1, **options)
        return pipeline.run(client=project.client)["draw"]

    assert run() == run(cache_ttl=3600) != run(cache_refresh=True) == run() != run(cache_ttl=1e-6) == run()
    before = run()
    pipeline.clear(client=project.client)
    assert run() != before


def test_a_path_counts_as_the_workers_see_it(project: Project, tmp_path: Path) -> None:
    pipeline = Pipeline(tmp_path / "pipeline")
    pipeline.step(script("def plain(path): return int(path.read_text())")["plain"])
    pipeline.step(script("def inside(settings): return int(settings.path.read_text())")["inside"])
    (tmp_path / "theirs").mkdir()
    path, found = Path("only-on-workers"), []
    for content in ("6", "6", "600"):
        (tmp_path / "theirs" / path).write_text(content)
        with Client(project.client.address, working_dir=tmp_path / "theirs") as client:
            run = pipeline.run(path=path, settings=argparse.Namespace(path=path), client=client)
            found.append((run["plain"], run["inside"], len(run.computed)))
    assert found == [(6, 6, 2), (6, 6, 0), (600, 600, 2)]


def test_an_older_result_that_could_miss_an_edit_is_not_used(project: Project, tmp_path: Path) -> None:
    text = "def f(n): return globals()['RATE']\nRATE = "
    function = project.load("edited_older", text + "1").f
    hasher = KeyHasher()
    hasher.add([("", function), ("", ())])
    key = hashlib.sha256(encoded((sys.version_info[:2], hasher.digest(), ())) + encoded((0,)))
    Directory(str(tmp_path)).put(key.hexdigest(), entries.dump("old", ()))
    assert project.call(function, 0, cache=tmp_path) == (1, "")


def test_a_library_is_what_has_a_distribution(tmp_path: Path) -> None:
    def version(folder: str, *files: str, record: str = "shop.py,sha256=a,1") -> str | None:
        for file in (tmp_path / folder / one for one in files):
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(record)
        return libraries.of_file("shop", str(tmp_path / folder / "shop.py"))

    assert version("target", "a-1.dist-info/RECORD") == "a-1.dist-info"
    assert version("checkout", "shop.egg-info/top_level.txt") is None
    assert version("site-packages", "shop.py") is None
    local = "shop-1.dist-info/RECORD", "shop-1.dist-info/direct_url.json"
    assert version("local", *local) != version("local", *local, record="shop.py,sha256=b,1")


TENSORS = """
import torch
from isthmus_bridge.tasks.cached.roots import RootHasher

def keys():
    torch.manual_seed(0)
    t = torch.arange(6.0).reshape(2, 3)
    others = t.to_sparse(), (t + 1).to_sparse(), t.untyped_storage()
    others += torch.nn.Parameter(t), torch.nn.Linear(2, 2)
    for value in (t, t.T, t + 1, t[0, 1], t[:0], t[:1, 1], t.bfloat16(), t > 1, (t * 1j).conj(), *others):
        hasher = RootHasher()
        hasher.add([("", value)])
        yield hasher.digest()

pairs = list(zip(list(keys()), keys()))
assert all(a == b for a, b in pairs) and len(set(pairs)) == len(pairs), [a == b for a, b in pairs]
"""


@pytest.mark.needs("torch", "namespaces")
@pytest.mark.long
def test_tensors_count_by_their_content() -> None:
    # In a process of its own, because PyTorch would add its memory and threads to all later tests.
    environment = os.environ | {"PYTHONPATH": str(Path(sys.prefix, "torch"))}
    # The fixture `project` may have set this, and the next test with PyTorch would compile it again.
    environment.pop("PYTHONDONTWRITEBYTECODE", None)
    subprocess.run(["unshare", "-rn", sys.executable, "-c", TENSORS], env=environment, check=True)


def test_a_new_plug_in_counts_even_after_an_old_executor_has_missed_it(project: Project) -> None:
    names = "[m.name for m in pkgutil.iter_modules([os.path.dirname(__file__)]) if 'edited_plug' in m.name]"
    project.write("edited_registry", f"import os, pkgutil\nNAMES = {names}")
    count = script("def f(): return len(__import__('edited_registry').NAMES)")["f"]
    project.client.restart_executors()
    assert [project.call(count) for _ in "12"] == [(0, ""), (0, "cached")]
    project.write("edited_plug", "")
    assert project.call(count)[0] == 0
    project.client.restart_executors()
    assert [project.call(count) for _ in "12"] == [(1, ""), (1, "cached")]


NESTED = """
import importlib, isthmus
def inner(kind): return importlib.import_module(f"model_{kind}").N
def outer(): return isthmus.get_client().submit(inner, "a").result()
with isthmus.Client(slots=2) as client:
    print(client.options(cache="results").submit(outer).result())
"""


def test_what_a_nested_task_imports_by_a_computed_name_counts(tmp_path: Path) -> None:
    for number in (1, 20):
        (tmp_path / "model_a.py").write_text(f"N = {number}")
        assert int(subprocess.check_output([sys.executable, "-c", NESTED], cwd=tmp_path)) == number
        assert list(tmp_path.rglob("*.result"))


def test_the_docstring_of_a_schema_counts(project: Project) -> None:
    text = "import pydantic\nclass M(pydantic.BaseModel): '{}'\ndef f(): return M.model_json_schema()"
    imported = project.load("edited_schema", text.format("old")).f
    for prompt in ("old", "new"):
        project.write("edited_schema", text.format(prompt))
        project.client.restart_executors()
        for function in (imported, script(text.format(prompt))["f"]):
            assert project.call(function)[0]["description"] == prompt


def test_shipped_files_count_if_the_code_names_them(project: Project, tmp_path: Path) -> None:
    rate, found = script("def f(): return int(open('./rate.json').read())")["f"], []
    for name, text in [("rate.json", "19"), ("other.json", ""), ("rate.json", "21")]:
        (tmp_path / name).write_text(text)
        with Client(project.client.address, working_dir=tmp_path) as client:
            found.append(Project(tmp_path, client).call(rate))
    assert found == [(19, ""), (19, "cached"), (21, "")]


def test_a_path_inside_the_value_of_a_step_counts(project: Project, tmp_path: Path) -> None:
    pipeline, path, found = Pipeline(tmp_path / "pipeline"), tmp_path / "data", []
    pipeline.step(lambda: argparse.Namespace(path=path), name="settings")
    pipeline.step(lambda settings: settings.path.read_text(), name="load")
    for content in ("6", "600", "600"):
        path.write_text(content)
        run = pipeline.run(client=project.client)
        found.append((run["load"], len(run.computed)))
    assert found == [("6", 2), ("600", 2), ("600", 0)]


def test_the_files_of_a_step_may_exist_only_on_the_workers(project: Project, tmp_path: Path) -> None:
    pipeline, path = Pipeline(tmp_path / "pipeline"), Path("/proc/self/cwd/only-on-workers")
    pipeline.step(lambda: path.read_text(), name="load", files=[path])
    (tmp_path / "theirs").mkdir()
    for content in ("6", "600"):
        (tmp_path / "theirs" / path.name).write_text(content)
        with Client(project.client.address, working_dir=tmp_path / "theirs") as client:
            assert pipeline.run(client=client)["load"] == content


@pytest.mark.parametrize(
    "text",
    [
        "class C: __options__ = [{}]\ndef f(): return C.__options__[0]",
        "class C(p.BaseModel): _n: int = {}\ndef f(): return C()._n",
        "class C(t.NamedTuple): n: t.Literal[{}]\n"
        "def f(): return p.TypeAdapter(C).json_schema()['prefixItems'][0]['const']",
        "class C(p.BaseModel):\n n1: int\n n2: int\n @p.field_validator('n{}')\n def v(cls, n): return 1\n"
        "def f(): return C(n1=2, n2=2).n1",
    ],
)
def test_all_that_a_class_of_a_script_declares_counts(project: Project, text: str) -> None:
    found = []
    for number in (1, 1, 2):
        names: dict[str, Any] = {"__name__": "__main__"}
        source = f"import pydantic as p, typing as t\n{text.format(number)}"
        exec(compile(source, "<cell>", "exec", dont_inherit=True), names)
        found.append(project.call(names["f"]))
    assert found == [(1, ""), (1, "cached"), (2, "")]
