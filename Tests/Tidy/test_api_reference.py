"""Every public Python name has an entry in the reference, which mkdocstrings fills from the docstrings."""

from __future__ import annotations

import ast
import inspect
import re
from collections.abc import Iterable
from pathlib import Path

import pytest

import isthmus

DOCS = Path(__file__).resolve().parents[2] / "docs"
TEXT = "\n".join(page.read_text() for page in (DOCS / "api").glob("*.md"))
ENTRIES = re.findall(r"^::: (\S+)$", TEXT, re.MULTILINE)
MODULES = ["celery", "graph", "hooks", "metrics", "ml", "otel", "swift_bindings", "viz"]


def missing(owner: str, names: Iterable[str]) -> list[str]:
    """The public names without an entry. An async form shares the entry of its blocking form."""
    paths = [f"{owner}.{name}" for name in names if not name.startswith("_")]
    return [path for path in paths if path not in ENTRIES and path.removesuffix("_async") not in ENTRIES]


def test_the_package_is_covered() -> None:
    standard = {"ALL_COMPLETED", "FIRST_COMPLETED", "FIRST_EXCEPTION", "CancelledError"}
    assert not missing("isthmus", set(isthmus.__all__) - standard - set(MODULES))
    assert all(f"`isthmus.{name}`" in TEXT for name in standard)


@pytest.mark.parametrize("module", MODULES)
def test_a_module_is_covered(module: str) -> None:
    # Importing it could need an extra that is not installed.
    path = Path(isthmus.__file__).parent / module
    source = (path / "__init__.py" if path.is_dir() else path.with_suffix(".py")).read_text()
    (names,) = re.findall(r"^__all__ = (\[.*?\])", source, re.MULTILINE | re.DOTALL)
    assert not missing(f"isthmus.{module}", ast.literal_eval(names))


def test_the_members_of_the_client_are_covered() -> None:
    """They are spread over the pages. The entry of any other class includes its members."""
    attributes = re.findall(r"self\.(\w+): ", inspect.getsource(isthmus.Client))
    # Only Dask reads `asynchronous`.
    assert not missing("isthmus.Client", {*dir(isthmus.Client), *attributes} - {"asynchronous"})


def test_the_arguments_of_the_client_are_documented() -> None:
    documented = re.findall(r"^    ([a-z_]+): ", inspect.getdoc(isthmus.Client) or "", re.MULTILINE)
    assert documented == list(inspect.signature(isthmus.Client).parameters)


def test_no_name_has_two_entries() -> None:
    assert sorted(ENTRIES) == sorted(set(ENTRIES))
