"""One connection of redis-py, whose failures become this package's errors."""

from __future__ import annotations

import contextlib
import hashlib
import math
import socket
from functools import cache
from importlib.resources import files
from typing import Any, Final, NamedTuple

from isthmus_bridge.base import advice as cures
from isthmus_bridge.base import oldest

from ...errors import ServiceError
from . import limits
from .address import Address
from .codes import PASSING, code_of

_ADVICE: Final = {
    "WRONGTYPE": "has a key of this name, or of this name with .dead, that is no stream; choose another name",
    "OOM": "is out of memory (OOM); raise its maxmemory, or lower the bound of the queue",
    "NOPERM": "denies access (NOPERM); allow the user scripts, the queue's keys and the keys isthmus:*",
    "STREAMID": "is too old; queues and topics need Redis 6.2 or later",
    "CROSSSLOT": "is part of a Redis Cluster, which queues and topics do not support",
}

#: The settings with which Redis loses nothing that it has confirmed. Swift's `Persistence` has the same.
_NEEDED: Final = {
    "appendonly": "yes",
    "appendfsync": "always",
    "no-appendfsync-on-rewrite": "no",
    "maxmemory-policy": "noeviction",
}
_CURE: Final = "or accept the risk with allow_loss=yes in the URL"


class Outage(ServiceError):
    """Redis cannot serve at the moment. The request may have been executed."""


class Declined(Outage):
    """Redis itself has answered so."""


class Script(NamedTuple):
    """A Lua script, and the name under which Redis keeps it."""

    text: bytes
    digest: str


@cache
def script(kind: str) -> Script:
    """The script for a "queue" or a "topic"."""
    folder = files(__package__)
    text = (folder / "common.lua").read_bytes() + (folder / f"{kind}.lua").read_bytes()
    return Script(text, hashlib.sha1(text, usedforsecurity=False).hexdigest())


def _library() -> Any:
    try:
        import redis
    except ImportError as error:
        raise ImportError(
            "a queue or a topic on Redis needs the package redis: " + cures.installing("redis", "redis"),
            name="redis",
        ) from error
    oldest.require("redis")
    return redis


def _probing() -> dict[int, int]:
    """The options with which the kernel ends a connection whose other end is silent."""
    seconds = limits.REDIS_REPLY_SECONDS
    wanted = {"TCP_KEEPIDLE": seconds / 2, "TCP_KEEPINTVL": seconds / 2, "TCP_USER_TIMEOUT": seconds * 1000}
    return {getattr(socket, name): math.ceil(time) for name, time in wanted.items() if hasattr(socket, name)}


class Connection:
    """It is opened when it is needed. Only one thread may use it."""

    def __init__(self, address: Address) -> None:
        redis = _library()
        self._address = address
        self._errors = redis.exceptions
        options: dict[str, Any] = {
            "host": address.host,
            "port": address.port,
            "db": address.database,
            "username": address.user,
            "password": address.password,
            "socket_timeout": limits.REDIS_REPLY_SECONDS,
            "socket_connect_timeout": limits.REDIS_REPLY_SECONDS,
            "socket_keepalive": True,
            "socket_keepalive_options": _probing(),
        }
        if int(redis.__version__.partition(".")[0]) >= 5:
            # Later versions prefer RESP3, in which some replies have another form.
            options["protocol"] = 2
        if address.uses_tls:
            options |= {"ssl_cert_reqs": "required", "ssl_check_hostname": True}
            self._raw = redis.SSLConnection(ssl_ca_certs=address.ca_file, **options)
        else:
            self._raw = redis.Connection(**options)

    def command(self, *words: Any) -> Any:
        """The reply. Raises `Outage` if another try may succeed, and `ServiceError` if not."""
        try:
            packed = self._raw.pack_command(*words)
            self._allow_time(sum(map(len, packed)))
            self._raw.send_packed_command(packed)
            return self._raw.read_response()
        except (self._errors.RedisError, OSError) as error:
            explained = self._explained(error)
        except ServiceError as refusal:
            explained = refusal
        # Raised here, it has no context, which could quote the password.
        self.close()
        raise explained

    def _allow_time(self, size: int) -> None:
        """Each byte of a reply renews the timeout, but buffers on the way hide the progress of a request."""
        if getattr(self._raw, "_sock", None) is None:
            self._raw.connect()
            if not self._address.allows_loss:
                self._check_settings()
        opened = getattr(self._raw, "_sock", None)
        seconds = limits.REDIS_REPLY_SECONDS + size // limits.REDIS_BYTES_PER_SECOND_MIN
        if opened is not None and opened.gettimeout() != seconds:
            opened.settimeout(seconds)

    def _check_settings(self) -> None:
        """Refuse a server that can lose messages. Each new connection may lead to another server."""
        self._raw.send_packed_command(self._raw.pack_commands([("CONFIG", "GET", name) for name in _NEEDED]))
        changes = []
        for name, needed in _NEEDED.items():
            try:
                pair = self._raw.read_response()
            except self._errors.ResponseError as error:
                if code_of(error) in PASSING:
                    raise
                pair = []
            if not pair:
                raise ServiceError(
                    f"Redis at {self._address} does not show its setting {name}, so it may lose what it has "
                    f"confirmed; allow the user +config|get, {_CURE}",
                    "invalid",
                )
            if pair[-1] != needed.encode():
                changes.append(f"{name} {needed}")
        if changes:
            raise ServiceError(
                f"Redis at {self._address} can lose what it has confirmed; "
                f"set {' and '.join(changes)}, {_CURE}",
                "invalid",
            )

    def run(self, code: Script, keys: list[str], arguments: list[Any]) -> Any:
        """Like `command`, for a script."""
        try:
            return self.command("EVALSHA", code.digest, len(keys), *keys, *arguments)
        except ServiceError as error:
            if error.code != "script":
                raise
        return self.command("EVAL", code.text, len(keys), *keys, *arguments)

    def is_quiet(self) -> bool:
        """Whether it is open, and nothing has arrived."""
        try:
            return not self._raw.can_read(0)
        except (self._errors.RedisError, OSError):
            return False

    def interrupt(self) -> None:
        """Let a command that another thread waits for fail. redis-py has no safe way to do so."""
        opened = getattr(self._raw, "_sock", None)
        if opened is not None:
            with contextlib.suppress(OSError):
                # The method of a TLS socket would also change the object that the other thread uses.
                socket.socket.shutdown(opened, socket.SHUT_RDWR)

    def close(self) -> None:
        """In a forked child, this leaves the parent's connection open."""
        self._raw.disconnect()

    def _explained(self, error: Exception) -> ServiceError:
        errors, text, where = self._errors, str(error), f"Redis at {self._address}"
        code = code_of(error)
        if code == "NOSCRIPT":
            return ServiceError(f"{where} does not have the script", "script")
        if code in ("WRONGPASS", "NOAUTH"):
            return ServiceError(f"{where} refuses the user or the password in the broker's URL", "denied")
        if code in _ADVICE:
            return ServiceError(f"{where} {_ADVICE[code]}", "limit" if code == "OOM" else "invalid")
        if self._address.password:
            text = text.replace(self._address.password, "***")
        if code in PASSING:
            return Declined(f"{where} cannot serve at the moment ({code}): {text}", "unreachable")
        if isinstance(error, (errors.ConnectionError, errors.TimeoutError, OSError)):
            advice = "check that it runs, and whether it needs TLS"
            return Outage(f"{where} cannot be reached; {advice} ({text})", "unreachable")
        return ServiceError(f"{where} answers: {text}", "invalid")
