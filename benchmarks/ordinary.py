"""`python -m benchmarks.ordinary`: scripts that pass their own classes and share data, beside pools."""

from __future__ import annotations

import argparse
import tempfile
from pathlib import Path
from typing import NamedTuple

from .rows import Row
from .starts import FORKED, Scripts

#: Prints the seconds for one call. `work` runs twice, so that no contender pays for its start.
SCRIPT = """
import concurrent.futures, itertools, multiprocessing, time
{imports}
{definitions}
def work(executor, count):
    {work}
if __name__ == "__main__":
    with {executor} as executor:
        work(executor, max(4, {count} // 10))
        start = time.perf_counter()
        results = work(executor, {count})
        print((time.perf_counter() - start) / {count})
        assert results == [{expected} for n in range({count})]
"""

CLASSES = {
    "dataclass": """
import dataclasses
@dataclasses.dataclass
class Order:
    number: int
    name: str
    price: float
def make(n): return Order(n, "tea", 2.5)
def change(order): return Order(order.number, order.name, order.price * 2)
""",
    "enum": """
import enum
class State(enum.Enum):
    NEW, PAID, SENT = range(3)
def make(n): return State(n % 2)
def change(state): return State(state.value + 1)
""",
    "pydantic model": """
import pydantic
class Order(pydantic.BaseModel):
    number: int
    name: str
    price: float
def make(n): return Order(number=n, name="tea", price=2.5)
def change(order): return Order(number=order.number, name=order.name, price=order.price * 2)
""",
}

STREAM = """
def generate(count):
    for n in range(count):
        yield make(n)
def send(pipe, count):
    for item in generate(count):
        pipe.send(item)
def through_pipe(count):
    reader, writer = multiprocessing.Pipe(duplex=False)
    sender = multiprocessing.get_context("fork").Process(target=send, args=(writer, count))
    sender.start()
    items = [reader.recv() for _ in range(count)]
    sender.join()
    return items
"""

METHOD = """
RATES = {n: n / 2 for n in range(30_000)}
class Item:
    def __init__(self, number): self.number = number
    def rate(self): return RATES[self.number]
def make(n): return Item(n)
def change(item): return item.rate()
"""

TABLE = """
TABLE = {{n: n / 2 for n in range({size})}}
def look(table, n): return table[n]
def begin(table):
    global KEPT
    KEPT = table
def look_kept(n): return KEPT[n]
"""

GLOBALS = {
    "array of 40 MB": "import numpy\nDATA = numpy.arange(5_000_000.0)",
    "dict of 30,000 entries": "DATA = {n: n / 2 for n in range(30_000)}",
}


class Contender(NamedTuple):
    name: str
    imports: str
    executor: str


_POOL = "concurrent.futures.ProcessPoolExecutor(2, multiprocessing.get_context('fork'){})"
ISTHMUS = Contender("Isthmus", "import isthmus", "isthmus.Client(slots=2)")
POOL = Contender(FORKED, "", _POOL.format(""))
INITIALIZED = Contender(FORKED, "", _POOL.format(", begin, (TABLE,)"))
PIPE = Contender("pipe", "import contextlib", "contextlib.nullcontext()")
LOKY = Contender("loky", "from joblib.externals import loky", "loky.ProcessPoolExecutor(2)")


class Workload(NamedTuple):
    """The body of `work` for Isthmus, and for the peer if it differs. `expected` is the result for `n`."""

    what: str
    definitions: str
    calls: int
    expected: str
    ours: str
    peer: Contender = POOL
    theirs: str = ""

    def script(self, contender: Contender) -> str:
        work = self.ours if contender is ISTHMUS else self.theirs or self.ours
        return SCRIPT.format(
            imports=contender.imports,
            definitions=self.definitions,
            work=work,
            executor=contender.executor,
            count=self.calls,
            expected=self.expected,
        )


def submitted(call: str) -> str:
    return f"return [future.result() for future in [executor.submit({call}) for n in range(count)]]"


def mapped(arguments: str) -> tuple[str, Contender, str]:
    work = f"return list(executor.map({arguments}{{}}))"
    return work.format(""), POOL, work.format(", chunksize=500")


def workloads() -> list[Workload]:
    each = submitted("change, make(n)")
    changed = "change(make(n))"
    found = [Workload(f"submit: {kind}", source, 5000, changed, each) for kind, source in CLASSES.items()]
    in_chunks = mapped("change, map(make, range(count))")
    found += [Workload(f"map: {kind}", text, 50_000, changed, *in_chunks) for kind, text in CLASSES.items()]
    streamed = "return list(executor.stream(generate, count))", PIPE, "return through_pipe(count)"
    found.append(Workload("stream: dataclass", CLASSES["dataclass"] + STREAM, 20_000, "make(n)", *streamed))
    found.append(Workload("a method that reads a global dict", METHOD, 200, changed, each, LOKY))
    repeated = mapped("look, itertools.repeat(TABLE), range(count)")
    found.append(Workload("map with a repeated dict", TABLE.format(size=2000), 2000, "n / 2", *repeated))
    put = (
        f"table = executor.put(TABLE); {submitted('look, table, n')}",
        INITIALIZED,
        submitted("look_kept, n"),
    )
    found.append(Workload("one put dict of 100,000 entries", TABLE.format(size=100_000), 100, "n / 2", *put))
    for kind, data in GLOBALS.items():
        source = f"{data}\ndef read(n): return DATA[n]"
        found.append(Workload(f"a global {kind}", source, 200, "read(n)", submitted("read, n"), LOKY))
    return found


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.ordinary", description=__doc__)
    parser.add_argument("rows", nargs="*", default=[""], help="only the rows whose names contain these texts")
    parser.add_argument("--rounds", type=int, default=3, help="the median of so many rounds counts")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        scripts = Scripts(Path(folder), options.rounds)
        for workload in workloads():
            if any(text in workload.what for text in options.rows):
                sources = [workload.script(ISTHMUS), workload.script(workload.peer)]
                ours, theirs = scripts.medians(scripts.printed, sources)
                Row(workload.what, 1e3 * ours, "µs", workload.peer.name, 1e3 * theirs).report()


if __name__ == "__main__":
    main()
