"""Tasks that are already registered in a Celery app."""

from __future__ import annotations

import importlib
import sys
from typing import TYPE_CHECKING, Any

import celery
import pytest
from backend_engines import SECONDS

from isthmus._pickling.packing import definition_by_name

if TYPE_CHECKING:
    from backend_engines import Engine

    from isthmus.client import TaskView


@pytest.fixture
def shop(engine: Engine) -> Any:
    """The module of the Celery app, imported into this process."""
    if engine.name != "celery":
        pytest.fail(f"for celery, and not for {engine.name}")
    sys.path.append(str(engine.folder))
    return importlib.import_module(engine.address.partition("//")[2].partition(":")[0])


@pytest.mark.parametrize("engine", ["celery"], indirect=True)
def test_registered_tasks_are_called_by_name(client: TaskView, shop: Any) -> None:
    # The first call includes the function. Later calls only refer to it.
    for _ in range(3):
        total, name = client.submit(shop.total, 3, 4, discount=2).result(SECONDS)
        assert total == 5
        # A request has an ID only if the task was sent as a separate Celery message.
        assert name is not None
    with pytest.raises(ValueError, match="sold out"):
        client.submit(shop.fail, "sold out").result(SECONDS)
    assert "has ignore_result" in str(client.submit(shop.mute).exception(SECONDS))


def test_a_registered_task_is_a_function_of_its_own() -> None:
    # Otherwise Isthmus would confuse it with other callables when it learns where functions run best.
    def wrap() -> None: ...

    task = celery.Celery("shop").task(name="shop.wrap")(wrap)
    assert b"shop.wrap" in (definition_by_name(task) or b"")
