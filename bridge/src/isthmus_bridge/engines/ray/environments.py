"""Reads and checks a `runtime_env` of Ray, and uploads the local files that it names.

- A local `working_dir` and local `py_modules` in the address's `runtime_env` file are uploaded when the
  backend connects. Relative paths start at the backend's current directory. If the file is invalid or a path
  is missing, the backend does not start.
- A task with a local path in its own `runtime_env` is refused, because its client may be on another machine.
- Under `uv run`, Ray does not upload and install the project unless you set
  `RAY_ENABLE_UV_RUN_RUNTIME_ENV=1`.
"""

from __future__ import annotations

import copy
import inspect
import json
import logging
import os
import tempfile
import uuid
from pathlib import Path
from typing import Any

from isthmus_bridge.backends.base import BackendError
from isthmus_bridge.backends.grouping import SILENCE_SECONDS
from isthmus_bridge.base.text_files import read_text
from isthmus_bridge.engines.ray.private_names import RAY

__all__ = ["PIN_SECONDS", "checked", "local_paths", "pin", "read", "uploaded"]

PIN_SECONDS = 600
"""How long Ray keeps an upload after `pin`. Only jobs keep their uploads, and ours belong to tasks."""


def checked(environment: Any) -> dict[str, Any]:
    """The environment as Ray understands it. Raises `BackendError` if Ray would refuse or ignore a part."""
    from ray.runtime_env import RuntimeEnv

    if not isinstance(environment, dict):
        raise BackendError(f"a runtime_env of Ray is a JSON object, not {type(environment).__name__}")
    variables = environment.get("env_vars")
    for name, value in variables.items() if isinstance(variables, dict) else ():
        if not isinstance(value, str):
            raise BackendError(f'Ray refuses its options: env_vars are texts, so write "{name}": "{value}"')
    if not isinstance(environment.get("py_modules") or [], list):
        raise BackendError("Ray refuses its options: py_modules is a list")
    try:
        parsed = RuntimeEnv(**environment)
    except Exception as error:
        raise BackendError(f"Ray refuses its options: {type(error).__name__}: {error}") from error
    if unknown := parsed.keys() - parsed.known_fields:
        raise BackendError(f"a runtime_env of Ray has no {', '.join(sorted(unknown))}")
    return dict(parsed.to_dict())


def read(path: str) -> dict[str, Any]:
    """The checked environment in a JSON file. Raises `BackendError`."""
    try:
        environment = checked(json.loads(read_text(Path(path).expanduser())))
    except (OSError, ValueError) as error:
        raise BackendError(f"{path} is not a JSON file with a runtime_env: {error}") from error
    for local in local_paths(environment):
        if not os.path.exists(local):
            raise BackendError(f"the runtime_env in {path} names {os.path.abspath(local)}, which is missing")
    return environment


def _packages(environment: dict[str, Any]) -> list[str]:
    modules = environment.get("py_modules") or ()
    return [str(one) for one in (environment.get("working_dir"), *modules) if one]


def local_paths(environment: dict[str, Any]) -> list[str]:
    """The folders and files that have to be uploaded."""
    return [one for one in _packages(environment) if "://" not in one]


def uploaded(environment: dict[str, Any]) -> dict[str, Any]:
    """Upload its local files, as `ray.init` does for a job. Returns the environment with their URIs."""
    from ray.util.client import ray as client

    if not local_paths(environment):
        return environment
    client.worker.pin_runtime_env_uri = _pin_uri
    environment = copy.deepcopy(environment)
    with tempfile.TemporaryDirectory() as scratch:
        for upload in (RAY.upload_py_modules, RAY.upload_working_dir):
            how: dict[str, Any] = {"scratch_dir": scratch, "logger": logging.getLogger("ray")}
            # Earlier releases always respect the file.
            if "include_gitignore" in inspect.signature(upload).parameters:
                how["include_gitignore"] = os.environ.get("RAY_RUNTIME_ENV_IGNORE_GITIGNORE") != "1"
            environment = upload(environment, **how)
    environment.pop("excludes", None)
    return environment


def pin(environment: dict[str, Any]) -> None:
    """Let Ray keep the uploads of this environment for another `PIN_SECONDS`."""
    for uri in _packages(environment):
        if uri.startswith("gcs://"):
            _pin_uri(uri, PIN_SECONDS)


def _pin_uri(uri: str, expiration_s: int) -> None:
    """Replaces the method of Ray's client, which tries for ever once the client is connected.

    Ray's proxy passes the request of a known client to a server that lacks it, and answers others itself.
    """
    from ray.core.generated.ray_client_pb2 import ClientPinRuntimeEnvURIRequest
    from ray.util.client import ray as client

    request = ClientPinRuntimeEnvURIRequest(uri=uri, expiration_s=expiration_s)
    metadata = [("client_id", uuid.uuid4().hex)]
    client.worker.server.PinRuntimeEnvURI(request, metadata=metadata, timeout=SILENCE_SECONDS)
