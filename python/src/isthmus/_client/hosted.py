"""What a client does differently if an engine hosts the workers of its embedded cluster."""

from __future__ import annotations

import logging
import re
import threading
from collections.abc import Mapping
from typing import Any

from .._base import limits
from . import cluster_log


def check_host(on: object, address: str | None, python: object, max_workers: int | None) -> None:
    """Raise `TypeError` or `ValueError` unless `on` fits the other arguments. The cluster checks the rest."""
    if on is None:
        return
    if not isinstance(on, str):
        raise TypeError(f'on is an address, as "ray://head:10001" or "dask://head:8786", not {on!r}')
    if not on.startswith(("ray://", "dask://")):
        raise ValueError(f'on={on!r}: name a running cluster as "ray://HOST:10001" or "dask://HOST:8786"')
    if address is not None:
        raise TypeError(f"on is for an embedded cluster: at {address} it is an option of `isthmus scheduler`")
    if python is not None:
        raise TypeError('the Python of the engine\'s machines is part of the address: on="...?python=PATH"')
    if max_workers is not None:
        raise TypeError("with on, say autoscale=(0, N) in place of max_workers")


def on_host(options: Mapping[str, Any], host: str | None) -> dict[str, Any]:
    """The options without the choice of a backend, where there is none. Actors and gangs would refuse it."""
    if host is None or options.get("backend") not in (None, host) or options.get("backend_options"):
        return dict(options)
    from ..options import TaskOptions

    choice = {name: options[name] for name in ("backend", "kind", "fallback") if name in options}
    # Wrong values are still errors.
    TaskOptions().changed(choice)
    # A backend that is named here still has precedence over that of a function.
    return {**options, **dict.fromkeys(choice), **({"backend": "native"} if choice.get("backend") else {})}


def repeat_warnings(log: str, stopped: threading.Event) -> None:
    """Log why nodes do not come, since the user does not see the cluster's own log."""
    try:
        file = open(log, errors="replace")  # noqa: SIM115 - the block below closes it
    except FileNotFoundError:
        return
    with file:
        rest = last = ""
        while not stopped.wait(limits.START_LOOK_SECONDS):
            *lines, rest = (rest + file.read()).split("\n")
            for event in cluster_log.events(lines):
                is_failure = event.logger == "autoscaler" and event.message in {"failure", "engine"}
                if is_failure and event.level == "warning" and event.fields["why"] != last:
                    last = event.fields["why"]
                    why = re.sub("^it ", "a node ", last)
                    logging.getLogger("isthmus").warning("workers on the engine: %s", why)
