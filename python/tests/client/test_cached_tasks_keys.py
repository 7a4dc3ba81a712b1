"""What the key of a cached task covers, and the files of a cache directory. Nothing here needs a cluster."""

from __future__ import annotations

import collections
import datetime as dt
import decimal
import functools
import importlib
import os
import stat
import subprocess
import sys
import textwrap
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import pytest

from isthmus_bridge.tasks.cached import entries, libraries
from isthmus_bridge.tasks.cached.directory import Directory
from isthmus_bridge.tasks.cached.keys import KeyHasher
from isthmus_bridge.tasks.cached.values import UnhashableError

STORED = Path(__file__).parent / "cached_results"
KEY = "ab" * 32


def key(value: Any) -> bytes:
    hasher = KeyHasher()
    hasher.add([("argument 1", value)])
    return hasher.digest()


def key_of_f(source: str) -> bytes:
    names: dict[str, Any] = {"__name__": "__main__"}
    exec(compile(textwrap.dedent(source), "script.py", "exec", dont_inherit=True), names)
    return key(names["f"])


def frame() -> pd.DataFrame:
    return pd.DataFrame(
        {
            "number": [1.0, 2.0, None],
            "text": ["a", None, "c"],
            "kind": pd.Categorical(["x", "y", "x"]),
            "count": pd.array([1, None, 3], dtype="Int64"),
            "time": pd.date_range("2024-01-01", periods=3, tz="UTC"),
            "any": [{1}, [2], "3"],
            "range": pd.interval_range(0, 3),
        }
    )


def different_values() -> list[Any]:
    cycle: list[Any] = []
    cycle.append(cycle)
    return [
        *(None, False, 0, 0.0, -0.0, 0j, "", b"", bytearray(), (), [], {}, set(), frozenset(), ..., range(0)),
        *(("a", "b"), ("ab",), (("a",), "b"), ("a", ("b",)), [[], []], [[[]]], cycle, [[[[]]]], "\ud800"),
        *({"a": 1, "b": 2}, {"b": 2, "a": 1}, {"a": 2, "b": 1}, collections.OrderedDict(a=1, b=2)),
        *({1, 2}, {(1, 2)}, {(2, 1)}, {frozenset({(1,)})}, {frozenset({(2,)})}, collections.deque([1])),
        *(Path("a"), Path("b"), "a", decimal.Decimal("1.0"), decimal.Decimal("1.00"), dt.date(2024, 1, 1)),
        *(np.zeros(4), np.zeros((2, 2)), np.zeros(4, "i8"), np.zeros(4, "M8[s]"), np.zeros(4, "M8[ms]")),
        *(np.float64(0), np.zeros(()), np.zeros(0), np.array([1, "a"], object), np.zeros(2, "i1,f8")),
        *(np.ma.array([1, 2], mask=[0, 1]), np.ma.array([1, 2], mask=[1, 0]), np.sin, np.cos, np.sum, len),
        *(frame(), frame()[::-1], frame().rename(columns=str.upper), frame().set_index(["text", "kind"])),
        *(frame().assign(**{name: frame()[name].shift()}) for name in frame()),
        *(frame()["number"], frame()["number"].rename("other"), functools.partial(max, 1), "a".upper),
        *(functools.partial(max, 2), "b".upper, int, float),
    ]


def test_different_values_have_different_keys_and_equal_ones_the_same() -> None:
    keys = list(map(key, different_values()))
    assert len(set(keys)) == len(keys)
    assert keys == list(map(key, different_values()))


def test_the_layout_in_memory_does_not_count() -> None:
    table, word = np.arange(12.0).reshape(3, 4), "wo"
    assert key(table) == key(np.asfortranarray(table))
    assert key(table[:, ::2]) == key(table[:, ::2].copy())
    assert key([(word + "rd",), (word + "rd",)]) == key([("word",)] * 2)
    assert key(pd.DataFrame(table)) == key(
        pd.concat([pd.DataFrame(table)[n] for n in range(4)], axis=1, keys=range(4))
    )
    assert key(frame()[1:]) == key(frame()[1:].copy())


def test_deep_values_and_dense_graphs_are_hashed() -> None:
    class Node:
        others: set[Node]

    deep: Any = None
    for _ in range(5_000):
        deep = [deep]
    nodes = [Node() for _ in range(12)]
    for node in nodes:
        node.others = set(nodes)
    assert key(deep) != key(nodes)


PROGRAM = """
import abc, contextlib, dataclasses, enum, functools, logging, pathlib, re, threading, typing
from random import randint
LOG, LOCK, WORD = logging.getLogger("x"), threading.Lock(), re.compile("a+")
LIMITS = {"low": 1}
T = typing.TypeVar("T")
class Colour(enum.Enum):
    RED = 1
class Pair(typing.NamedTuple):
    left: "int"
    right: int = 2
class Base(abc.ABC, typing.Generic[T]):
    size = 3
    @property
    def area(self): return self.size * 4
    @staticmethod
    def unit(): return 5
@dataclasses.dataclass(frozen=True)
class Point(Base[int]):
    x: typing.Optional[int] = 6
    tags: frozenset = dataclasses.field(default_factory=lambda: frozenset({"p", "q", "r"}))
POINTS = {Point(7), Point(8), Colour.RED, "a", "b", pathlib.Path("c")}
@functools.lru_cache
def remembered(): return 9
@contextlib.contextmanager
def managed(): yield 10
@functools.singledispatch
def shown(value): return 11
@shown.register
def _(value: int): return 12
def scaled(factor): return lambda value: value * factor
first, second = scaled(13), scaled(14)
def even(n): return n == 0 or odd(n - 1)
def odd(n): return n != 0 and even(n - 15)
def unused(): return 99
def f(a, b=16, *, c=17):
    '''Words.'''
    class Inner:
        size = 18
    try:
        with LOCK, managed():
            LOG.info("%s", WORD, extra=randint(0, 19))
    except KeyError:
        pass
    if a in {"u", "v", "w"}:
        return [first(second(n)) for n in POINTS]
    return Pair(remembered(), shown(LIMITS)), even(a)
"""


@pytest.mark.parametrize(
    ("old", "new"),
    [
        *((f"{before}{n}", f"{before}{n}0") for before, n in [('"low": ', 1), ("RED = ", 1), ("int = ", 2)]),
        *((f" {n}\n", f" {n}0\n") for n in (3, 4, 5, 6, 9, 10, 11, 12, 18)),
        *((f"{n})", f"{n}0)") for n in (7, 13, 15, 17, 19)),
        *(("b=16", "b=0"), ('"q"', '"s"'), ('"v"', '"x"'), ("a+", "a*"), ("KeyError", "OSError")),
        *(("first, second", "second, first"), ("extra=", "stack_info="), ("def f(", "async def f(")),
    ],
)
def test_an_edit_of_what_the_function_reaches_changes_the_key(old: str, new: str) -> None:
    assert old in PROGRAM
    assert key_of_f(PROGRAM.replace(old, new)) != key_of_f(PROGRAM)


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("\ndef ", "\n\n# A comment.\ndef "),
        ("    '''Words.'''\n", ""),
        ("return 99", "return 100"),
        ("Pair(remembered(), ", "Pair(\nremembered(),\n"),
        ("def odd(n): ", "def odd(n: int) -> bool:\n    "),
        ("POINTS = ", "Point(1).area, repr(Point(1)), Point(1).__reduce_ex__(4)\nPOINTS = "),
        ("def unused", "remembered(), shown(1.0)\ndef unused"),
    ],
)
def test_other_edits_do_not(old: str, new: str) -> None:
    assert old in PROGRAM
    assert key_of_f(PROGRAM.replace(old, new)) == key_of_f(PROGRAM)


def test_keys_are_the_same_in_other_processes() -> None:
    script = PROGRAM + (
        "from isthmus_bridge.tasks.cached.keys import KeyHasher\n"
        "hasher = KeyHasher(); hasher.add([('', f)]); print(hasher.digest().hex())"
    )
    found = {
        subprocess.check_output([sys.executable, "-c", script], env=os.environ | {"PYTHONHASHSEED": seed})
        for seed in "123"
    }
    assert len(found) == 1


@pytest.fixture
def install(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[[str, str], None]]:
    """Writes a module into a folder of the import path, as for a new run of a program."""
    monkeypatch.setattr(sys, "dont_write_bytecode", True)

    def forget() -> None:
        for name in [name for name in sys.modules if name.startswith("shop_")]:
            del sys.modules[name]
        libraries._versions.clear()
        libraries._owners.cache_clear()
        importlib.invalidate_caches()

    def write(name: str, text: str) -> None:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
        monkeypatch.syspath_prepend(tmp_path / name.partition("/")[0])
        forget()

    yield write
    forget()


@pytest.mark.parametrize(
    "source",
    [
        "import shop_own.prices\ndef f(): return shop_own.prices.net()",
        "from shop_own.prices import net\ndef f(): return net()",
        "def f():\n from shop_own.prices import net\n return net()",
        "def f():\n from shop_own import prices\n return prices.net()",
        "def f():\n import shop_own.prices\n return shop_own.prices.net()",
        "def f():\n import shop_own.prices as p\n return [p.net() for _ in 'a']",
    ],
)
def test_only_the_used_part_of_a_module_counts(source: str, install: Callable[[str, str], None]) -> None:
    def with_module(rate: int, other: int) -> bytes:
        install("own/shop_own/prices.py", f"RATE = {rate}\nOTHER = {other}\ndef net(): return RATE")
        return key_of_f(source)

    assert with_module(1, 1) == with_module(1, 2) != with_module(2, 1)


def test_a_module_that_is_used_as_a_value_counts_as_a_whole(install: Callable[[str, str], None]) -> None:
    found = set()
    for rate in (1, 2):
        install("own/shop_own.py", f"RATE = {rate}")
        found.add(key_of_f("import shop_own\ndef f(name): return getattr(shop_own, name)"))
    assert len(found) == 2


def test_a_library_counts_by_its_version(install: Callable[[str, str], None], tmp_path: Path) -> None:
    source = "from shop_library import net\ndef f(): return net()"
    install("site-packages/the_shop-1.0.dist-info/RECORD", "shop_library.py,,\n")
    install("site-packages/shop_library.py", "def net(): return 1")
    before = key_of_f(source)
    install("site-packages/shop_library.py", "def net(): return 2")
    assert key_of_f(source) == before
    (tmp_path / "site-packages/the_shop-1.0.dist-info").rename(
        tmp_path / "site-packages/the_shop-1.1.dist-info"
    )
    install("site-packages/shop_library.py", "def net(): return 2")
    assert key_of_f(source) != before


def test_what_cannot_be_hashed_is_named() -> None:
    source = "ROWS = {'all': (n for n in 'ab')}\ndef g(): return ROWS\ndef f(): return g()"
    with pytest.raises(
        UnhashableError, match=r"type generator .* the global 'ROWS' that g reads.*cache=False"
    ):
        key_of_f(source)


def test_a_class_can_say_what_identifies_its_objects() -> None:
    class Database:
        def __init__(self, url: str) -> None:
            self.url, self.connection = url, threading.Condition().wait_for(lambda: (n for n in url))

        def __isthmus_key__(self) -> str:
            return self.url

    assert key(Database("a")) == key(Database("a")) != key(Database("b"))


def test_the_stored_file_of_version_1_is_read() -> None:
    entry = Directory(str(STORED)).get(KEY)
    assert entry is not None
    assert entries.load(entry, ()) == {"answer": 42, "buffer": bytearray(b"out of band")}


def test_the_stored_file_of_version_2_is_read() -> None:
    entry = Directory(str(STORED), "cd" * 8).get(KEY)
    assert entry is not None
    assert (entry.stored_at, entry.fingerprint) == (1.5e9, bytes(32) + b'[["rates", []]]')
    assert entries.load(entry, ()) == {"answer": 42, "buffer": bytearray(b"out of band")}


def test_any_damage_is_a_miss(tmp_path: Path) -> None:
    good, store = (STORED / f"{KEY}.result").read_bytes(), Directory(str(tmp_path))
    flipped = [good[:n] + bytes([good[n] ^ 0x81]) + good[n + 1 :] for n in range(len(good))]
    for content in [*flipped, *(good[:n] for n in range(len(good))), good + b"\0"]:
        (tmp_path / f"{KEY}.result").write_bytes(content)
        assert store.get(KEY) is None
    (tmp_path / f"{'cd' * 32}.result").write_bytes(good)
    assert store.get("cd" * 32) is None


def test_files_are_private_and_nothing_else_is_left(tmp_path: Path) -> None:
    store = Directory(str(tmp_path / "new"))
    with store.locked(KEY):
        store.put(KEY, entries.dump(np.arange(100_000), ()))
    modes = {path.name: stat.S_IMODE(path.stat().st_mode) for path in tmp_path.rglob("*")}
    assert modes == {"new": 0o700, f"{KEY}.result": 0o600}
    entry = store.get(KEY)
    assert entry is not None
    assert np.array_equal(entries.load(entry, ()), np.arange(100_000))


def test_a_directory_that_anybody_can_write_is_refused(tmp_path: Path) -> None:
    tmp_path.chmod(0o777)
    with pytest.raises(PermissionError, match="other users"):
        Directory(str(tmp_path)).open()
