"""Edits programs at random, and compares cached calls with uncached ones.

A program is a chain of links, each of which reaches the next in another way. The client cannot import it, so
only the fingerprint can notice an edit. `ISTHMUS_EDIT_SEEDS=100` runs more programs.
"""

from __future__ import annotations

import os
import random
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from isthmus import Client

#: `f_` is the link, and `NEXT` a number plus the next link. After each `---` comes another module: `b_`,
#: then `c_`. The link's own is `a_`. Names that end with one underscore get the number of the link.
PLAIN = [
    "def f_(): return NEXT",
    "K_ = NEXT\ndef f_(x=K_): return x",
    "from decimal import Decimal\nK_ = Decimal('100')\ndef f_(): return int(K_) + NEXT",
    "T_ = {}\nT_['k'] = lambda: NEXT\ndef f_(): return T_['k']()",
    "T_ = []\nU_ = T_\nunused_ = U_.append(NEXT)\ndef f_(): return T_[0]",
    "T_ = []\ndef unused_(x=T_.append(NEXT)): pass\ndef f_(): return T_[0]",
    "T_ = []\nclass Unused_:\n  T_.append(NEXT)\ndef f_(): return T_[0]",
    "T_ = []\ndef r_(g):\n  T_.append(g)\n  return g\n@r_\ndef g_(): return NEXT\ndef f_(): return T_[0]()",
    "T_ = []\ndef r_():\n  def d(g): T_.append(g)\n  return d\n@r_()\ndef g_(): return NEXT\nf_ = T_[0]",
    "def d_(g):\n  def w(): return g() + 100\n  return w\n@d_\ndef f_(): return NEXT",
    "class B_:\n  def __init_subclass__(c): B_.c = c\nclass C_(B_):\n  v = NEXT\ndef f_(): return B_.c.v",
    "class B_:\n  def __init_subclass__(c): B_.c = c\nclass C_(B_): pass\n"
    "class D_(C_):\n  def m(): return NEXT\ndef f_(): return B_.c.m()",
    "class B_:\n  def __rshift__(s, n): s.n = n\nx_ = B_()\ny_ = x_ >> 100\ndef f_(): return x_.n + NEXT",
    "def s_():\n  global K_\n  K_ = NEXT\ns_()\ndef f_(): return K_",
    "import functools\n@functools.singledispatch\ndef g_(x): pass\n"
    "@g_.register(int)\ndef h_(x): return NEXT\ndef f_(): return g_(1)",
    "def g_():\n  '100'\ndef f_(): return int(g_.__doc__) + NEXT",
    "def g_(x: 100): pass\ndef f_(): return g_.__annotations__['x'] + NEXT",
    "import pandas\nk_ = 100\n"
    "def f_(): return len(pandas.DataFrame({'x': range(999)}).query('x < @k_')) + NEXT",
    "from shop.b_ import *\ndef f_(): return g_()\n---\ndef g_(): return NEXT",
    "def f_():\n  from . import b_\n  return b_.g_()\n---\nfrom .c_ import g as g_\n---\n"
    "def g(): return NEXT",
    "def f_():\n  import shop.b_\n  return shop.b_.g()\n---\ndef g(): return NEXT",
    "try:\n  from absent_ import g_\nexcept ImportError:\n  from .b_ import g_\nf_ = g_\n---\n"
    "g_ = lambda: NEXT",
    "from . import b_, c_\ndef f_(): return b_.T[0]()\n---\nT = []\n---\n"
    "from .b_ import T\n@T.append\ndef g(): return NEXT",
    "from . import b_\ndef f_(): return b_.any\n---\ndef __getattr__(name):\n"
    "  if name == 'any': return NEXT\n  raise AttributeError",
]
DYNAMIC = [
    "def g_(): return NEXT\ndef f_(): return globals()['G_'.lower()]()",
    "def g_(): return NEXT\ndef f_(): return eval('G_()'.lower())",
    "def g_(): return NEXT\nV_ = vars()\ndef f_(): return V_['G_'.lower()]()",
    "from sys import modules as m_\ndef g_(): return NEXT\ndef f_(): return m_[__name__].g_()",
    "import pandas\nk_ = 100\n"
    "def f_(): return len(pandas.DataFrame({'x': range(999)}).query('X < @K_'.lower())) + NEXT",
    "class B_: pass\nclass C_(B_):\n  def m(): return NEXT\ndef f_(): return B_.__subclasses__()[0].m()",
    "from . import b_, c_\ndef f_(): return b_.B.__subclasses__()[0].m()\n---\nclass B: pass\n---\n"
    "from .b_ import B\nclass C(B):\n  def m(): return NEXT",
    "from . import b_, c_\ndef f_(): return b_.g()\n---\ndef g(): pass\n---\n"
    "from . import b_\ndef h(): return NEXT\nb_.g = h",
    "from . import b_\ndef f_(): return getattr(b_, 'G'.lower())()\n---\ndef g(): return NEXT",
    "class C_:\n  from . import b_\ndef f_(): return C_.b_.g()\n---\ndef g(): return NEXT",
    "import importlib\ndef f_(): return importlib.import_module('SHOP.B_'.lower()).g()\n---\n"
    "g = lambda: NEXT",
    "import pickle\ndef f_(): return pickle.loads(b'cshop.b_\\ng\\n.')()\n---\ndef g(): return NEXT",
    "from logging.config import BaseConfigurator as C_\n"
    "def f_(): return C_({}).resolve('SHOP.B_.G'.lower())()\n---\ndef g(): return NEXT",
    "import importlib.util as u_\ndef f_():\n"
    "  s = u_.spec_from_file_location('x', __file__.rpartition('/')[0] + '/b_.py')\n"
    "  m = u_.module_from_spec(s)\n  s.loader.exec_module(m)\n  return m.g()\n---\ndef g(): return NEXT",
]
NUMBER = re.compile(r"\b1\d\d\b")


def program(links: list[str], chance: random.Random) -> dict[str, str]:
    """The modules by name. Links share a module at random."""
    modules, call, home = {}, "0", ""
    for number, link in reversed(list(enumerate(links))):
        texts = re.sub(r"(?<=[A-Za-z])_\b", str(number), link).split("\n---\n")
        for letter, text in zip("abc", texts, strict=False):
            before = f"from shop.{home} import f{number + 1}\n" if home and "NEXT" in text else ""
            if before and letter == "a" and chance.random() < 0.5:
                before = modules.pop(home)
            modules[f"{letter}{number}"] = before + text.replace("NEXT", f"(100 + {call})") + "\n"
        call, home = f"f{number}()", f"a{number}"
    return modules


def entry() -> Any:
    from shop.a0 import f0  # type: ignore[import-not-found]

    return f0()


@pytest.fixture(scope="module")
def address() -> Iterator[str]:
    with Client(slots=1) as client:
        yield client.address


def run(address: str, folder: Path, modules: dict[str, str], chance: random.Random) -> tuple[int, bool]:
    """The value, and whether it was a hit."""
    (folder / "shop").mkdir(parents=True, exist_ok=True)
    for name, text in modules.items():
        (folder / "shop" / f"{name}.py").write_text(text)
    # By value, and without this module's name.
    function = type(entry)(entry.__code__, {"__name__": "__main__"})
    with Client(address, py_modules=[folder / "shop"]) as client:
        if chance.random() < 0.5:
            client.submit(function).result()
        future = client.options(cache=folder / "results").submit(function)
        assert future.result() == client.submit(function).result(), modules
        assert future.outcome is not None
        assert future.outcome.detail in {"", "cached"}
        return future.result(), future.outcome.detail == "cached"


@pytest.mark.parametrize("seed", range(int(os.environ.get("ISTHMUS_EDIT_SEEDS", "1"))))
def test_a_cached_call_equals_an_uncached_one(seed: int, address: str, tmp_path: Path) -> None:
    chance = random.Random(seed)
    plain = chance.sample(PLAIN, len(PLAIN))
    # One dynamic link would make up for the failure of any other.
    chains = [plain[n : n + 3] for n in range(0, len(plain), 3)]
    chains += [chance.sample([one, *chance.sample(PLAIN, seed % 3)], 1 + seed % 3) for one in DYNAMIC]
    for number, links in enumerate(chains):
        modules, folder = program(links, chance), tmp_path / str(number)
        if chance.random() < 0.5:
            modules["__init__"] = ""
        value, _ = run(address, folder, modules, chance)
        places = [(name, one.start()) for name, text in modules.items() for one in NUMBER.finditer(text)]
        for name, start in chance.sample(places, len(places)):
            more = chance.randrange(1, 100)
            modules[name] = f"{modules[name][:start]}{100 + more}{modules[name][start + 3 :]}"
            value += more
            assert run(address, folder, modules, chance) == (value, False), modules
        unused = "\nimport csv\nLAST = 1\ndef last(): return csv, LAST" * set(links).issubset(PLAIN)
        for name, text in modules.items():
            modules[name] = "# Words.\n" + text.replace("\n", "  # More.\n\n").replace(" = ", "=") + unused
        assert run(address, folder, modules, chance) == (value, True), modules
