"""The adapters find the private names of the installed libraries, and name a release that lacks one."""

from __future__ import annotations

import subprocess
import sys

import cloudpickle
import pytest

from isthmus_bridge.base import oldest
from isthmus_bridge.base.adapters import Adapter, Unsupported

WORDS = f"does not support cloudpickle {cloudpickle.__version__} .* has no cloudpickle._gone.*'cloudpickle<"


@pytest.mark.parametrize(
    ("module", "adapter"),
    [
        ("base.adapters", "CLOUDPICKLE"),
        ("engines.dask.private_names", "DASK"),
        ("engines.ray.private_names", "RAY"),
    ],
)
def test_the_installed_release_has_each_name(module: str, adapter: str) -> None:
    # Importing Ray changes a process.
    program = f"from isthmus_bridge.{module} import {adapter} as one; [getattr(one, n) for n in one.places]"
    subprocess.run([sys.executable, "-c", program], check=True, timeout=120)


@pytest.mark.parametrize(
    "place", ["cloudpickle._gone", "cloudpickle:_gone", "cloudpickle:_gone cloudpickle:_too"]
)
def test_a_lacking_name_is_reported_with_the_version(place: str) -> None:
    with pytest.raises(Unsupported, match=WORDS):
        _ = Adapter(name=place).name


def test_a_lacking_field_is_reported_with_the_version() -> None:
    read = Adapter(read="cloudpickle:._gone").read
    assert read(object(), None) is None
    with pytest.raises(Unsupported, match=WORDS):
        read(object())


def test_a_release_that_is_too_old_is_called_so(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(oldest.OLDEST, "cloudpickle", "9999")
    with pytest.raises(oldest.TooOld):
        _ = Adapter(name="cloudpickle:_gone").name


def test_the_place_of_another_release_is_tried() -> None:
    assert Adapter(name="cloudpickle:_gone cloudpickle:dumps").name is cloudpickle.dumps


def test_a_missing_library_is_imported_only_on_demand_and_has_its_usual_error() -> None:
    adapter = Adapter(name="no_such_library._private")
    assert adapter.if_imported("name") is None
    with pytest.raises(ModuleNotFoundError, match="no_such_library"):
        _ = adapter.name
