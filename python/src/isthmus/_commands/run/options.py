"""The command line of `isthmus run`. The Swift program has the same options, and passes them on."""

from __future__ import annotations

import argparse
import os
from collections.abc import Sequence
from typing import Final

_ENGINES: Final = ("ray", "dask", "celery")
_SENDING: Final = ("include", "exclude", "env", "package", "detach")


def parse(arguments: Sequence[str]) -> argparse.Namespace:
    """The checked options. Exits with 2 if they are wrong."""
    parser, words = _parser(), list(arguments)
    end = words.index("--") if "--" in words else len(words)
    options, unknown = parser.parse_known_args(words[:end])
    options.program = words[end + 1 :]
    if unknown:
        parser.error(f"{unknown[0]} is no option: put the program and its arguments after --")
    if len(options.backend) > 1:
        parser.error("--backend is given twice: give it once")
    engine = options.backend[0].partition("?")[0].partition(":")[0] if options.backend else None
    options.drives = options.drives or engine
    if problem := _problem(options, engine):
        parser.error(problem)
    variables = {}
    for name, sign, value in (one.partition("=") for one in options.env):
        if not sign and name not in os.environ:
            parser.error(f"--env {name}: there is no such variable here; write {name}=VALUE")
        variables[name] = value if sign else os.environ[name]
    options.env = variables
    return options


def _problem(options: argparse.Namespace, engine: str | None) -> str:
    is_job, has_program = options.detach or options.attach is not None, bool(options.program)
    rules = {
        "give the engine of the program: --drives ray, dask or celery": options.drives not in _ENGINES,
        f"--backend is not an address of {options.drives}": engine not in {None, options.drives},
        "--connect uses the engine of that cluster, so leave out --backend": options.connect and engine,
        "--keys belongs to --connect": options.keys and not options.connect,
        "a job needs a cluster that outlasts this command: start one with `isthmus up --backend "
        f"{options.drives}`, and give its address with --connect": is_job and not options.connect,
        "Celery needs its application: give --backend celery://MODULE:APP, or --connect": (
            options.drives == "celery" and not (engine or options.connect)
        ),
        "--attach sends nothing, so it takes neither a program nor options for one": (
            options.attach is not None and (has_program or any(getattr(options, one) for one in _SENDING))
        ),
        "give the program after --, as in: isthmus run --drives ray -- python train.py": (
            options.attach is None and not has_program
        ),
        f"--working-dir {options.working_dir} is not a folder": not os.path.isdir(options.working_dir),
    }
    return next((problem for problem, applies in rules.items() if applies), "")


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        "isthmus run",
        usage="%(prog)s --drives ENGINE [OPTION ...] -- PROGRAM [ARGUMENT ...]",
        description="Run a program of Ray, Dask or Celery, and bring back its files.",
        allow_abbrev=False,
    )
    add = parser.add_argument
    add("--drives", choices=_ENGINES, help="the engine of the program")
    add("--backend", action="append", default=[], metavar="ADDRESS", help="the engine, as ray://head:10001")
    add("--connect", metavar="ADDRESS", help="a scheduler of Isthmus that has the engine")
    add("--keys", metavar="FILE", help="the client.key, for a tcp address")
    add(
        "--working-dir", default=".", type=os.path.expanduser, metavar="FOLDER", help="the folder to send (.)"
    )
    for name, value, text in (
        ("--include", "PATTERN", "also send these hidden files"),
        ("--exclude", "PATTERN", "do not send these files"),
        ("--env", "NAME=VALUE", "a variable for the program"),
        ("--package", "REQUIREMENT", "install this for the program"),
    ):
        add(name, action="append", default=[], metavar=value, help=f"{text}; may be repeated")
    add("--detach", action="store_true", help="enqueue the program as a job, print its id, and do not wait")
    add("--attach", metavar="JOB", help="wait for a detached program, and bring back its files")
    # The Swift program has used it to find this Python.
    add("--python", help=argparse.SUPPRESS)
    return parser
