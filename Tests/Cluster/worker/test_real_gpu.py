"""PyTorch on a real NVIDIA GPU. benchmarks/reports/hardware.md says how to run this from a wheel."""

import importlib

import pytest

import isthmus

pytestmark = [pytest.mark.long, pytest.mark.needs("gpu", "namespaces", "iproute2")]


@pytest.fixture
def tasks():
    return importlib.import_module("gpu_tasks")


@pytest.fixture
def client(cluster):
    cluster.scheduler()
    # NCCL listens on the machine's addresses, so the worker gets a network with only loopback.
    cluster.prefix = ("unshare", "-rn", "sh", "-c", 'ip link set lo up && exec "$@"', "sh")
    cluster.worker("--gpus", "1", slots=4)
    return cluster.client()


def on_gpu(client, share=1):
    return client.options(resources={"gpu": share})


def test_only_a_task_that_requests_the_gpu_sees_it(client, tasks):
    views = [client, on_gpu(client), client, on_gpu(client, 0.5)]
    assert [view.submit(tasks.device_count).result() for view in views] == [0, 1, 0, 1]


def test_idle_executors_give_their_memory_to_a_task_with_the_whole_gpu(client, tasks):
    barrier = client.counter("sharers")
    sharers = [on_gpu(client, 0.25).submit(tasks.fill_and_meet, 0.2, barrier) for _ in range(4)]
    assert len({future.result() for future in sharers}) == 4
    on_gpu(client).submit(tasks.fill, 0.9).result()
    other = client.options(resources={"gpu": 0.5})
    for future in [other.submit(tasks.fill, 0.4) for _ in range(4)]:
        future.result()


def test_another_program_gets_the_memory_of_an_idle_executor(cluster, client, tasks):
    first = on_gpu(client).submit(tasks.fill, 0.9).result()
    assert on_gpu(cluster.client(env={"MODEL": "large"})).submit(tasks.fill, 0.9).result() != first


def test_a_tensor_on_the_gpu_is_an_argument_of_the_next_task(client, tasks):
    tensor = on_gpu(client).submit(tasks.doubled, [1, 2, 3])
    assert on_gpu(client).submit(tasks.total, tensor).result() == ("cuda", 12)


def test_an_error_on_the_device_does_not_fail_the_next_task(client, tasks):
    with pytest.raises(RuntimeError, match="device-side assert"):
        on_gpu(client).submit(tasks.read_beyond_the_end).result()
    assert on_gpu(client).submit(tasks.doubled, [4]).result().tolist() == [8]


def test_a_killed_actor_returns_with_its_share(client, tasks):
    pool = on_gpu(client, 0.5).actor_pool(tasks.Doubler, size=2, restarts=1)
    pool.ready()
    with pytest.raises(isthmus.IsthmusError):
        pool.submit("die").result()
    pool.ready()
    assert [pool.submit("__call__", [number]).result() for number in range(4)] == [[0], [2], [4], [6]]


def test_batch_inference_shares_the_gpu(client, tasks):
    batches = isthmus.ml.map_batches(
        tasks.Doubler, range(5), batch_size=2, actors=2, client=on_gpu(client, 0.5)
    )
    assert list(batches) == [[0, 2], [4, 6], [8]]


def test_a_gang_uses_nccl(client, tasks):
    assert on_gpu(client).gang(tasks.reduce, size=1) == [4]
