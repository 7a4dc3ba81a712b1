"""Starts a Ray that stays on this machine: it listens on loopback only, and connects to nothing else.

Ray's own options are not enough for this. It replaces `--node-ip-address=127.0.0.1` by the address of the
machine. Its head asks the metadata services of three clouds, and `ray start` reports to Ray's makers that
usage statistics are off.

The file also runs as the program `ray`, with a Python that may not have this package. So it imports none of
the package.
"""

from __future__ import annotations

import os
import re
import secrets
import sys

__all__ = ["ENVIRONMENT", "MODE", "check_release", "confine", "head_command", "require_token"]

MODE = "RAY_AUTH_MODE"
"""The environment variable that determines whether a cluster requires a token from its clients."""
ENVIRONMENT = {"RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER": "0", "RAY_USAGE_STATS_ENABLED": "0"}
"""For the processes of the cluster, and for drivers that join it. Ray reads it when it is imported.

In spite of its name, the first variable also applies to Linux: it makes loopback the address of the node.
"""
TOKENS_SINCE = (2, 52)
"""Earlier releases ignore `MODE`, and run code for whoever connects."""


def check_release(release: str) -> None:
    """Raise `RuntimeError` if a cluster of this release of Ray cannot require a token."""
    if tuple(map(int, re.findall(r"\d+", release)[:2])) < TOKENS_SINCE:
        raise RuntimeError(
            f"Ray {release} has no tokens, so its cluster would run code for every user of this machine: "
            f"pip install 'ray[client]>={'.'.join(map(str, TOKENS_SINCE))}'"
        )


def require_token() -> None:
    """Let new clusters require a token: the user's, if that mode is on. Call it before Ray is imported.

    The token is in the environment, because `ray.init` would write one into the user's home.
    """
    if os.environ.get(MODE, "").lower() != "token":
        os.environ |= {MODE: "token", "RAY_AUTH_TOKEN": secrets.token_hex(32)}


def confine() -> None:
    """Keep every cluster that this process starts on this machine. Call it before Ray is imported."""
    os.environ |= ENVIRONMENT
    from ray._private import node, ray_constants
    from ray._private.accelerators import tpu

    if ray_constants.ENABLE_RAY_CLUSTER:
        raise RuntimeError("Ray would listen on all addresses: call `confine` before Ray is imported")
    # Without a dashboard, the API server does nothing but usage statistics, and no option leaves it out.
    _disable(node.Node, "start_api_server")
    # Ray asks Google's metadata service about devices that it takes for TPUs.
    _disable(tpu, "_get_tpu_metadata")


def _disable(owner: object, name: str) -> None:
    if not hasattr(owner, name):
        raise RuntimeError(
            f"this release of Ray has no {name}, so Isthmus cannot keep it on this machine: install one "
            f"before {sys.modules['ray'].__version__}, or start Ray yourself and use ray://HOST:PORT"
        )
    setattr(owner, name, lambda *_, **__: None)


def head_command(*options: str) -> list[str]:
    """The command `ray start --head --block` with these options, for a confined cluster."""
    # As a script, this file would put the modules next to it before those of Ray's own dependencies.
    program = f"import runpy; runpy.run_path({os.path.abspath(__file__)!r}, run_name='__main__')"
    own = ("--node-ip-address=127.0.0.1", "--include-dashboard=false", "--disable-usage-stats")
    # Ray gives up if its agents need over 15 s to start (https://github.com/ray-project/ray/issues/65983).
    # Its autoscaler would compete with them, and has nothing to do here.
    return [sys.executable, "-c", program, "start", "--head", "--block", *own, "--no-monitor", *options]


if __name__ == "__main__":
    confine()
    from ray.scripts.scripts import main

    main()
