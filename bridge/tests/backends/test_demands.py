"""Resources and `backend_options` reach the engine, or the task is refused. None is ignored."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, Any

from backend_engines import SECONDS

from isthmus_bridge.backends import demands

if TYPE_CHECKING:
    from backend_engines import Engine

    from isthmus.client import TaskView


def refusal(client: TaskView, **options: Any) -> str:
    return str(client.options(**options).submit(abs, -1).exception(SECONDS))


def test_the_engine_reserves_the_resources_of_a_task(client: TaskView, engine: Engine) -> None:
    def in_ray() -> Any:
        import ray

        return ray.get_runtime_context().get_assigned_resources()

    def in_dask() -> Any:
        import distributed

        return distributed.get_worker().state.available_resources

    assert client.options(resources={"cpu": 2}).submit(abs, -1).result(SECONDS) == 1
    asking = client.options(resources={"cpu": 0.5, "gpu": 1, "licence": 0.25})
    if engine.name == "ray":
        assert asking.submit(in_ray).result(SECONDS) == {"CPU": 0.5, "GPU": 1, "licence": 0.25}
    elif engine.name == "dask":
        assert asking.submit(in_dask).result(SECONDS) == {"GPU": 0, "licence": 0.75}
        assert "no single machine" in refusal(client, resources={"licence": 2})


def test_options_of_the_engine(client: TaskView, engine: Engine) -> None:
    def queue() -> Any:
        import celery

        return celery.current_task.request.delivery_info["routing_key"]

    words = "those of another engine" if engine.name == "native" else "has no option 'colour'"
    assert words in refusal(client, backend_options={"colour": "red"})
    if engine.name == "ray":
        coloured = client.options(backend_options={"runtime_env": {"env_vars": {"COLOUR": "red"}}})
        assert coloured.submit(os.getenv, "COLOUR").result(SECONDS) == "red"
        assert client.submit(os.getenv, "COLOUR").result(SECONDS) is None
        assert "has no env_var" in refusal(client, backend_options={"runtime_env": {"env_var": {}}})
        for invalid in ({"env_vars": 1}, {"working_dir": "/no/such/folder"}):
            assert "Ray refuses its options" in refusal(client, backend_options={"runtime_env": invalid})
    elif engine.name == "celery":
        assert client.options(backend_options={"queue": "slow"}).submit(queue).result(SECONDS) == "slow"
        assert client.submit(queue).result(SECONDS) == "celery"
        assert "use one of celery, slow" in refusal(client, backend_options={"queue": "slwo"})


def test_an_engine_is_not_ready_without_the_resources_in_its_address() -> None:
    assert demands.health("Ray", {"gpu": 2}, [{"gpu": 1}, {"gpu": 2}]).is_ready
    assert not demands.health("Ray", {"gpu": 2}, [{"gpu": 1}, {"gpu": 1}]).is_ready
