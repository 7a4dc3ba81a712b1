"""Runs functions as people write them through each verb, and compares the outcome with the plain call.

`function_rows.py` has the functions, and `function_verbs.py` the verbs. Their texts are joined, and defined
in one of the `PLACES`. One process and one client then run all cells of that place.
"""

from __future__ import annotations

import ast
import json
import logging.handlers
import os
import subprocess
import sys
import traceback
from pathlib import Path

from kit.cluster import IMPORT_PATH, SUPPORT

#: The processes that run a function of the place "module" have to find the file that `write_table` writes.
MODULE = "tabled_functions"
#: The arguments with which Python defines the table in each place, and then runs it.
PLACES = {
    "script": [f"{MODULE}.py"],
    "module": ["-c", f"import kit.function_table as kit, {MODULE} as table; kit.run_cells(vars(table))"],
    "notebook": ["-c", "import kit.function_table as kit; kit.run_as_notebook()"],
}
_LAST_CELL = """
if __name__ == "__main__":
    import kit.function_table
    kit.function_table.run_cells(globals())
"""


def write_table(folder: Path) -> None:
    parts = [(SUPPORT / name).read_text() for name in ("function_rows.py", "function_verbs.py")]
    (folder / f"{MODULE}.py").write_text("\n".join([*parts, _LAST_CELL]))


def check_table(place: str, folder: Path, address: str, backend: str = "") -> None:
    """Fail with a line for each wrong cell. With a `backend`, only the verbs of that engine are used."""
    report = folder / f"{place}.json"
    environment = os.environ | {"PYTHONPATH": IMPORT_PATH, "IPYTHONDIR": str(folder / "ipython")}
    command = [sys.executable, *PLACES[place], address, backend, report]
    subprocess.run(command, cwd=folder, env=environment, check=True)
    cells = json.loads(report.read_text())
    faults = [f"row {row!r}, place {place}, verb {verb}: {fault}" for row, verb, fault in cells if fault]
    assert cells
    assert not faults, f"{len(faults)} of {len(cells)} cells differ:\n" + "\n".join(faults)


def run_as_notebook() -> None:
    """Each statement is a cell of a real IPython shell."""
    from IPython.core.interactiveshell import InteractiveShell

    lines = Path(f"{MODULE}.py").read_text().splitlines(keepends=True)
    shell = InteractiveShell.instance()
    start = 0
    for statement in ast.parse("".join(lines)).body:
        shell.run_cell("".join(lines[start : statement.end_lineno]), store_history=True).raise_error()
        start = statement.end_lineno


def run_cells(table: dict) -> None:
    import isthmus

    address, backend, report = sys.argv[1:]
    verbs = table["verbs_on"](backend) if backend else table["VERBS"]
    outcome_of = table["outcome_of"]
    cells = []
    # A warning about an ordinary function is a fault too.
    warnings = logging.handlers.BufferingHandler(capacity=sys.maxsize)
    warnings.setLevel(logging.WARNING)
    logging.getLogger("isthmus").addHandler(warnings)
    with isthmus.Client(address) as client:
        for row, (function, args) in table["ROWS"].items():
            expected = outcome_of(function, args)
            for verb, run in verbs.items():
                found = outcome_of(run, (client, function, args))
                faults = [] if _is_same(found, expected) else [_words(found, expected)]
                faults += [f"it warns: {record.getMessage()}" for record in warnings.buffer]
                warnings.flush()
                cells.append((row, verb, "; ".join(faults)))
    Path(report).write_text(json.dumps(cells))


def _is_same(found: object, expected: object) -> bool:
    """Unlike `==`, it tells a class from a copy of it at any depth, and compares exceptions."""
    if type(found) is not type(expected):
        return False
    if isinstance(expected, BaseException):
        fields = {name: vars(found).get(name) for name in vars(expected)}
        return _is_same((found.args, fields), (expected.args, vars(expected)))
    if isinstance(expected, (list, tuple)):
        return len(found) == len(expected) and all(map(_is_same, found, expected))
    if isinstance(expected, dict):
        return _is_same(list(found.items()), list(expected.items()))
    return found == expected


def _words(found: tuple, expected: tuple) -> str:
    value, error = found
    told = repr(value) if error is None else "".join(traceback.format_exception(error))[-1500:]
    return f"the plain call gives {expected[1] or expected[0]!r}, but this gives {told}"
