"""The SwiftPM plugin on projects as people have them: their layout, their names and their enums."""

import re
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest
from kit.cluster import ROOT
from plugin_folder import Folder

from isthmus_bridge.bindings.to_swift.modules import type_name

SHOW = "\ndef show(label: Label) -> str: ...\n"


@pytest.fixture
def folder(tmp_path):
    return Folder(tmp_path)


@pytest.mark.parametrize(
    "source",
    [
        "CLASSES = open('classes.txt').read().split()\nLabel = IntEnum('Label', ['a', *CLASSES, 'other'])",
        "CLASSES = []\nfor one in 'bc': CLASSES.append(one)\nLabel = IntEnum('Label', [*CLASSES, 'other'])",
        "from _names import CLASSES\nclass Label(IntEnum):\n    OTHER = len(CLASSES)",
        "from _names import COUNT\nclass Label(IntEnum):\n    OTHER = COUNT + 1",
        "COUNT = 0\ndef _load():\n    global COUNT\n_load()\nclass Label(IntEnum):\n    OTHER = COUNT",
        "import os\nclass Label(IntEnum):\n    OTHER = int(os.getenv('OTHER', 1))",
    ],
)
def test_an_enum_that_the_workers_could_see_otherwise_stops_the_build(folder, source):
    names = "CLASSES = []\nfor one in 'bc': CLASSES.append(one)\nCOUNT = len(CLASSES)"
    assert folder.build(shop=f"from enum import IntEnum\n{source}{SHOW}", _names=names) == 1
    assert re.match(
        r"shop.py:\d:1: error: the members of Label depend on (CLASSES|COUNT|os.getenv),", folder.said
    )


@pytest.mark.parametrize(
    "source",
    [
        "CLASSES = ('b', 'c')\nLabel = enum.IntEnum('Label', [one.upper() for one in (*CLASSES, 'other')])",
        "from _names import FIRST\nclass Label(enum.IntEnum):\n    A = FIRST\n    OTHER = A + 2",
        "import _names\nclass Label(enum.IntEnum):\n    A = _names.FIRST + 1\n    OTHER = enum.auto()",
        "CLASSES = []\n_Unused = enum.Enum('_Unused', CLASSES)\nLabel = enum.Enum('Label', 'a b other')",
    ],
)
def test_an_enum_of_constants_has_its_cases(folder, source):
    assert (folder.build(shop=f"import enum\n{source}{SHOW}", _names="FIRST = 1"), folder.said) == (0, "")
    assert "case other = 3" in folder.text


def test_a_project_with_a_src_folder_gets_the_packages_that_it_lists(folder, tmp_path, monkeypatch):
    wheel = tmp_path / "fields-1-py3-none-any.whl"
    with zipfile.ZipFile(wheel, "w") as archive:
        archive.writestr("fields.py", "from dataclasses import dataclass as record")
        archive.writestr("fields-1.dist-info/METADATA", "Metadata-Version: 2.1\nName: fields\nVersion: 1\n")
        archive.writestr("fields-1.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n")
        archive.writestr("fields-1.dist-info/RECORD", "")
    folder.path.mkdir()
    project = folder.path / "pyproject.toml"
    project.write_text(
        f'[project]\nname = "app"\nversion = "1"\ndependencies = ["fields @ {wheel.as_uri()}"]'
    )
    (folder.path / "src/app").mkdir(parents=True)
    (folder.path / "src/app/__init__.py").touch()
    source = (
        "import fields\n@fields.record\nclass Order:\n    count: int\ndef place(order: Order) -> int: ..."
    )
    monkeypatch.setenv("PATH", str(tmp_path))
    assert folder.build(src__app__orders=source, main="") == 1
    assert "put uv on the PATH" in folder.said
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent))
    monkeypatch.setenv("UV_CACHE_DIR", str(tmp_path / "cache"))
    assert (folder.build(), folder.said) == (0, "")
    assert "struct Order: Codable" in folder.text
    assert 'call(in: "app.orders")' in folder.text
    assert 'bundlePath + "/python/src"' in folder.text


def test_a_result_with_a_subclass_can_be_submitted(folder):
    source = """
        from dataclasses import dataclass
        @dataclass
        class Payment:
            cents: int
        @dataclass
        class Refund(Payment):
            reason: str
        def last() -> Payment: ...
        """
    assert folder.build(shop=source) == 0
    assert "static func last() -> Isthmus.TaskCall<Payment>" in folder.text


def test_the_type_of_a_module_hides_no_type_of_isthmus_or_of_a_server():
    texts = (path.read_text() for path in (ROOT / "Sources/Libraries/Isthmus").rglob("*.swift"))
    pattern = re.compile(
        r"^public (?:final )?(?:struct|class|enum|protocol|actor|typealias) (\w+)", re.MULTILINE
    )
    public = {name for text in texts for name in pattern.findall(text)}
    assert "Steps" in public
    assert {name for name in (*public, "Logger", "Service", "Router") if type_name(name) == name} == set()
    assert type_name("steps") == "StepsModule"


@pytest.mark.parametrize(
    ("members", "is_refused"), [("a other", False), ("a other b", False), ("a b other", True)]
)
def test_a_worker_refuses_an_enum_with_other_numbers(folder, tmp_path, monkeypatch, members, is_refused):
    def install(names):
        (tmp_path / "site").mkdir(exist_ok=True)
        (tmp_path / "site/labels.py").write_text(f"import enum\nLabel = enum.IntEnum('Label', {names!r})")

    install("a other")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path / "site"), prepend=":")
    assert folder.build(shop="from labels import Label\ndef last() -> Label: return Label.other") == 0
    install(members)
    call = "import shop; from isthmus_bridge.values import hints; hints.bind(shop.last, (), {})"
    done = subprocess.run(
        [sys.executable, "-B", "-c", call], cwd=folder.copy, capture_output=True, check=False
    )
    assert (b"Swift was built with Label.other = 2" in done.stderr) == is_refused == bool(done.returncode)
