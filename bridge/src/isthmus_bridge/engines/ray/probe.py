"""Tells a wrong address of Ray from an outage. Ray's client reports both as a timeout, and late."""

from __future__ import annotations

import contextlib
import os
from pathlib import Path
from typing import NamedTuple

from isthmus_bridge.backends.base import BackendError
from isthmus_bridge.engines.ray import local
from isthmus_bridge.engines.ray.private_names import RAY

__all__ = ["CLIENT_PORT", "check_local_clusters", "check_server"]

CLIENT_PORT = 10001
"""The port on which `ray start --head` listens for clients."""
PING_SECONDS = 3.0


def check_server(address: str) -> None:
    """Raise `BackendError` if what answers there is not Ray's client server, or refuses our token."""
    import grpc
    from ray.core.generated import ray_client_pb2, ray_client_pb2_grpc

    request = ray_client_pb2.ClusterInfoRequest(type=ray_client_pb2.ClusterInfoType.PING)
    try:
        with RAY.init_grpc_channel(address, options=[("grpc.enable_http_proxy", 0)]) as channel:
            ray_client_pb2_grpc.RayletDriverStub(channel).ClusterInfo(request, timeout=PING_SECONDS)
    except grpc.RpcError as error:
        if error.code() == grpc.StatusCode.UNAUTHENTICATED:
            raise BackendError(
                f"it refuses this process ({error.details()}): set {local.MODE}=token and the "
                "cluster's RAY_AUTH_TOKEN here"
            ) from None
        if error.code() == grpc.StatusCode.UNIMPLEMENTED or "http1.x" in error.details():
            raise BackendError(
                "this is not the port of Ray's client server, but perhaps that of its GCS or dashboard: "
                f"use the --ray-client-server-port of `ray start --head`, usually {CLIENT_PORT}"
            ) from None


class _Process(NamedTuple):
    parent: int
    words: list[str]

    def option(self, name: str) -> str:
        return next((word.partition("=")[2] for word in self.words if word.startswith(f"{name}=")), "")


def _processes() -> dict[int, _Process]:
    """The processes that share their network with this one."""
    found = {}
    network = os.readlink("/proc/self/ns/net")
    for folder in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError, IndexError):
            if os.readlink(folder / "ns/net") == network:
                parent = int((folder / "stat").read_bytes().rpartition(b")")[2].split()[1])
                words = os.fsdecode((folder / "cmdline").read_bytes()).split("\0")
                found[int(folder.name)] = _Process(parent, words)
    return found


def check_local_clusters() -> None:
    """Raise `BackendError` if Ray runs on this machine, but will not answer where `ray:auto` expects it."""
    processes = _processes()
    ports = {
        one.option("--address").rpartition(":")[2]: one.option("--port")
        for one in processes.values()
        if "ray.util.client.server" in one.words and one.option("--mode") == "proxy"
    }
    if str(CLIENT_PORT) in ports.values():
        return
    problem = ""
    for head in (one for one in processes.values() if one.words[0].endswith("/gcs_server")):
        starter = processes[head.parent].words if head.parent in processes else []
        port = ports.get(head.option("--gcs_server_port"))
        if any(word.startswith("import runpy") and "/isthmus_bridge/" in word for word in starter):
            # It is private to another backend.
            continue
        if port:
            problem = f"the Ray on this machine has its client server on port {port}: write ray://HOST:{port}"
        elif "--head" in starter:
            # `ray start` has not come to the client server yet.
            return
        else:
            problem = problem or (
                "the Ray on this machine has no client server, like every cluster that ray.init() starts: "
                'start it with `ray start --head`, and join it with ray.init("auto")'
            )
    if problem:
        raise BackendError(problem)
