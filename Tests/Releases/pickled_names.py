"""The Python names that stored pickles and definitions can contain, in `stored/pickled-names.txt`.

A row is `module:name`, with the parameters if a stored call depends on them. Running this script adds the
rows of the installed release; see README.md.
"""

from __future__ import annotations

import importlib
import inspect
import pkgutil
from collections.abc import Iterator
from inspect import Parameter

from python_surface import LIBRARIES, PUBLIC, exported, is_ours, parameters_of, resolved, signature_of
from stored_kit import STORED

ROWS = STORED / "pickled-names.txt"
POSITIONAL = (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD)
NAMED = (Parameter.POSITIONAL_OR_KEYWORD, Parameter.KEYWORD_ONLY)
VARIADIC = (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD)


def problem(row: str) -> str | None:
    """Why a pickle that relies on the row fails with the installed package, or None."""
    name, bracket, parameters = row.partition("(")
    try:
        value = resolved(name)
    except (ImportError, AttributeError) as error:
        return str(error)
    if not bracket:
        return None
    if not callable(value):
        return "it cannot be called"
    return incompatibility(parsed(parameters[:-1]), signature_of(value))


def parsed(parameters: str) -> inspect.Signature:
    return inspect.signature(eval(f"lambda {parameters}: None"))


def incompatibility(before: inspect.Signature, now: inspect.Signature) -> str | None:
    """A call that the first signature accepts, and the second refuses or understands differently."""
    kinds = {each.kind for each in now.parameters.values()}
    positional = [each.name for each in now.parameters.values() if each.kind in POSITIONAL]
    named = {each.name for each in now.parameters.values() if each.kind in NAMED}
    given = set()
    for place, old in enumerate(before.parameters.values()):
        name = old.name
        if old.kind in VARIADIC:
            if old.kind not in kinds:
                return f"`{old}` is gone"
            continue
        if old.kind in NAMED and name not in named:
            return f"the argument `{name}` is gone"
        if old.kind is Parameter.POSITIONAL_OR_KEYWORD and positional[place : place + 1] != [name]:
            return f"the argument `{name}` has moved"
        if old.kind is Parameter.POSITIONAL_ONLY:
            if place < len(positional):
                name = positional[place]
            elif Parameter.VAR_POSITIONAL not in kinds:
                return f"the argument `{name}` is gone"
        if old.default is Parameter.empty:
            given.add(name)
    for new in now.parameters.values():
        if new.kind not in VARIADIC and new.default is Parameter.empty and new.name not in given:
            return f"the argument `{new.name}` has become necessary"
    return None


def rows_of_today(earlier: list[str]) -> Iterator[str]:
    """The earlier names as they are pickled now, everything public, and every exception."""
    for row in earlier:
        name, bracket, _ = row.partition("(")
        if is_ours(value := resolved(name)):
            yield f"{value.__module__}:{value.__qualname__}{parameters_of(value) if bracket else ''}"
    values = [value for _, value in exported({name: PUBLIC[name] for name in ("isthmus", *LIBRARIES)})]
    for package in ("isthmus", "isthmus_bridge"):
        for found in pkgutil.walk_packages(importlib.import_module(package).__path__, f"{package}."):
            try:
                members = vars(importlib.import_module(found.name)).values()
            except ModuleNotFoundError as error:
                # Some modules run only inside an executor.
                if error.name != "_isthmus":
                    raise
                continue
            values += [each for each in members if inspect.isclass(each) and issubclass(each, BaseException)]
    yield from (f"{value.__module__}:{value.__qualname__}" for value in values if is_ours(value))


if __name__ == "__main__":
    rows = ROWS.read_text().splitlines()
    ROWS.write_text("".join(f"{row}\n" for row in sorted({*rows, *rows_of_today(rows)})))
