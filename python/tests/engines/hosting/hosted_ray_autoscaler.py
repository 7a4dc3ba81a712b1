"""Hosted workers on a Ray with one cpu and its own autoscaler. It needs a network namespace.

A Ray that is confined to loopback refuses further machines, so those that it orders are only counted.
"""

from __future__ import annotations

import contextlib
import json
import os
import runpy
import sys
from pathlib import Path
from types import SimpleNamespace

from kit.cluster import eventually

from isthmus import Client
from isthmus_bridge.engines.ray import local as ray_local

HEAD = "f" * 51 + "00000"


def order_machine(settings, **_):
    Path(f"{settings.env_vars['RAY_CLOUD_INSTANCE_ID']}.ordered").touch()
    return SimpleNamespace(kill_all_processes=lambda **_: None)


def autoscale():
    ray_local.confine()
    from ray._private import node
    from ray.autoscaler._private import providers

    # The wheel of Ray lacks the defaults of this provider.
    providers._DEFAULT_CONFIGS["fake_multinode"] = lambda: "ray.json"
    node.Node = order_machine
    runpy.run_module("ray.autoscaler.v2.monitor", run_name="__main__")


def start_autoscaler(engine, address):
    kinds = {
        "ray.head.default": {"resources": {"CPU": 1}, "node_config": {}, "max_workers": 0},
        "small": {"resources": {"CPU": 1}, "node_config": {}, "min_workers": 0, "max_workers": 8},
    }
    provider = {
        "type": "fake_multinode", "gcs_address": address, "launch_multiple": True, "use_node_id_as_ip": True,
        "disable_node_updaters": True, "disable_launch_config_check": True, "head_node_id": HEAD,
    }  # fmt: skip
    steps = ("initialization", "setup", "head_setup", "worker_setup", "head_start_ray", "worker_start_ray")
    settings = {
        "cluster_name": "test", "max_workers": 8, "idle_timeout_minutes": 0.1, "provider": provider,
        "available_node_types": kinds, "head_node_type": "ray.head.default", "upscaling_speed": 1,
        "auth": {}, "file_mounts": {}, "cluster_synced_files": [], **{f"{one}_commands": [] for one in steps},
    }  # fmt: skip
    (engine.folder / "ray.json").write_text(json.dumps(settings))
    options = (f"--gcs-address={address}", "--autoscaling-config=ray.json", "--logs-dir=.")
    rotation = ("--logging-rotate-bytes=0", "--logging-rotate-backup-count=0")
    engine.run("autoscaler", sys.executable, __file__, *options, *rotation, AUTOSCALER_UPDATE_INTERVAL_S="1")


def main():
    # This import makes a new token, and the autoscaler has to keep the one that it inherits.
    import backend_engines as engines
    import ray

    class Growing(engines.Ray):
        def run(self, name, *command, **environment):
            if name == "head":
                command += ("--num-cpus=1", "--num-gpus=0")
                environment |= {"RAY_CLOUD_INSTANCE_ID": HEAD, "RAY_OVERRIDE_NODE_ID_FOR_TESTING": HEAD}
                environment["RAY_NODE_TYPE_NAME"] = "ray.head.default"
            super().run(name, *command, **environment)

    def machines():
        return len(list(Path.cwd().glob("*.ordered")))

    os.environ.update(RAY_FAKE_CLUSTER="1", RAY_enable_autoscaler_v2="1")
    with Growing(Path.cwd(), None) as engine:
        engine.start()
        eventually(lambda: "Ray runtime started" in Path("head.log").read_text(), "the head runs", 120)
        ray.init(address := f"127.0.0.1:{engine.own_port}")
        start_autoscaler(engine, address)
        with (
            Client(on=engine.address, autoscale=(1, 3)) as client,
            client.options(resources={"cpu": 1}).actor(list) as actor,
            contextlib.ExitStack() as stack,
        ):
            actor.append(1).result(60)
            assert machines() == 0
            with client.options(drives="ray").actor(list):
                eventually(lambda: ray.available_resources().get("CPU") == 1, "the node lends its cpu")
                stack.callback(client.submit(abs, -1).cancel)
                eventually(lambda: machines() == 1, "Ray orders a machine although a cpu looks free")
            eventually(lambda: not ray.available_resources().get("CPU"), "the node holds its cpu again")
            for _ in range(8):
                stack.callback(client.submit(abs, -1).cancel)
            eventually(lambda: machines() == 2, "Ray orders machines up to the maximum of nodes")
        ray.shutdown()


if __name__ == "__main__":
    (autoscale if sys.argv[1:] else main)()
