"""Hosted workers on a Ray that has its own autoscaler, and no cpus at first. It needs a network namespace."""

from __future__ import annotations

import json
import os
import runpy
import sys
from pathlib import Path
from types import SimpleNamespace

import backend_engines as engines
from kit.cluster import eventually

from isthmus import Client
from isthmus_bridge.backends import following, ray_local

HEAD = "f" * 51 + "00000"


class Growing(engines.Ray):
    def run(self, name, *command, **environment):
        if name == "head":
            command += ("--num-cpus=0", "--num-gpus=0")
            environment |= {"RAY_CLOUD_INSTANCE_ID": HEAD, "RAY_OVERRIDE_NODE_ID_FOR_TESTING": HEAD}
        super().run(name, *command, **environment)


def start_machine(settings, **_):
    """Ray's provider for tests would start a machine without our guard."""
    guarded = ray_local.head_command()
    options = [f"--address={settings.gcs_address}", "--node-ip-address=127.0.0.1", "--num-cpus=1"]
    ports = ["--min-worker-port=0", "--max-worker-port=0", "--dashboard-agent-listen-port=0"]
    command = [*guarded[: guarded.index("--head")], "--block", *options, *ports]
    process = following.start(command, env=os.environ | settings.env_vars)
    return SimpleNamespace(kill_all_processes=lambda **_: process.terminate())


def autoscale():
    ray_local.confine()
    from ray._private import node

    node.Node = start_machine
    runpy.run_module("ray.autoscaler.v2.monitor", run_name="__main__")


def start_autoscaler(engine, address):
    kinds = {
        "ray.head.default": {"resources": {"CPU": 0}, "node_config": {}, "max_workers": 0},
        "small": {"resources": {"CPU": 1}, "node_config": {}, "min_workers": 0, "max_workers": 2},
    }
    provider = {
        "type": "fake_multinode", "gcs_address": address, "launch_multiple": True, "use_node_id_as_ip": True,
        "disable_node_updaters": True, "disable_launch_config_check": True,
    }  # fmt: skip
    settings = {
        "cluster_name": "test", "max_workers": 2, "idle_timeout_minutes": 0.1, "provider": provider,
        "available_node_types": kinds, "head_node_type": "ray.head.default",
    }  # fmt: skip
    (engine.folder / "ray.json").write_text(json.dumps(settings))
    options = (f"--gcs-address={address}", "--autoscaling-config=ray.json", "--logs-dir=.")
    rotation = ("--logging-rotate-bytes=0", "--logging-rotate-backup-count=0")
    engine.run("autoscaler", sys.executable, __file__, *options, *rotation, AUTOSCALER_UPDATE_INTERVAL_S="1")


def main():
    import ray

    def machines():
        return sum(one["Alive"] for one in ray.nodes()) - 1

    os.environ.update(RAY_FAKE_CLUSTER="1", RAY_enable_autoscaler_v2="1")
    with Growing(Path.cwd(), None) as engine:
        engine.start()
        eventually(lambda: "Ray runtime started" in Path("head.log").read_text(), "the head runs", 120)
        ray.init(address := f"127.0.0.1:{engine.own_port}")
        start_autoscaler(engine, address)
        with Client(on=f"{engine.address}?cooldown=2s", autoscale=(0, 2)) as client:
            with client.actor(list) as actor:
                actor.append(1).result(120)
                # The first machine now looks free to Ray, which must neither reuse nor remove it.
                with client.options(drives="ray").actor(list):
                    eventually(lambda: ray.available_resources().get("CPU") == 1, "the node lends its cpu")
                    with client.options(resources={"cpu": 1}).actor(list) as second:
                        second.append(1).result(120)
                        assert client.submit(abs, -1).result(120) == 1
                        assert machines() == 2
                    eventually(lambda: machines() == 1, "Ray removes the idle machine")
                assert actor.pop().result(60) == 1
            eventually(lambda: machines() == 0, "Ray removes the last machine")
        ray.shutdown()


if __name__ == "__main__":
    (autoscale if sys.argv[1:] else main)()
