"""What a client learns about the workers of its cluster."""

import asyncio
import sys

import pytest
from kit.ports import free_port

import isthmus


@pytest.mark.parametrize("expected", [(), ("--expect", "cpu=1")])
def test_a_client_over_tcp_lists_the_workers(cluster, expected):
    keys, address = cluster.make_keys(), f"tcp://127.0.0.1:{free_port()}"
    cluster.scheduler("--listen", address, "--keys", str(keys), *expected)
    with isthmus.Client(address, keys=keys / "client.key") as client:
        assert (client.nodes(), client.expects_nodes()) == ([], bool(expected))
        cluster.worker("--gpus", "1", "--resource", "memory=2GiB", "--label", "zone=a", name="big", slots=3)
        [node] = client.nodes()
        assert asyncio.run(client.nodes_async()) == [node]
        assert (node.name, node.state, node.backend, node.slots) == ("big", "connected", "native", 3)
        assert node.resources == {"cpu": 3, "gpu": 1, "memory": 2 << 30}
        assert node.labels["zone"] == "a"
        assert node.python == "{}.{}".format(*sys.version_info)
        future = client.submit(abs, -1)
        assert (future.result(), future.outcome.worker) == (1, node.session)
        assert node.capacity({"memory": "1GiB"}) == 2


def test_a_worker_has_capacity_for_what_the_scheduler_accepts():
    with isthmus.Client(slots=2) as client:
        client.submit(abs, -1).result()
        [node] = client.nodes()
        own = {f"isthmus.worker.{node.session}": "yes"}
        for options, places in [
            ({"resources": {"cpu": 1.5}}, 1),
            ({"resources": {"cpu": 3}}, 0),
            ({"affinity": own}, 2),
            ({"anti_affinity": own}, 0),
        ]:
            assert node.capacity(**options) == places
            assert (client.options(**options).submit(abs, -1).exception(30) is None) == bool(places)
        with pytest.raises(TypeError, match="resources is a dict"):
            node.capacity(2)
