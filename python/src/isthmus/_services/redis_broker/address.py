"""The URL of a Redis broker. No error or text made here contains its password."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Final
from urllib.parse import parse_qsl, unquote, urlsplit

from . import limits

_FORM: Final = (
    "redis://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE]"
    "[?lease=SECONDS&reconnect_timeout=SECONDS&allow_loss=yes]"
)


@dataclass(frozen=True)
class Address:
    """Where a Redis server is, and how long to wait for it."""

    host: str
    port: int
    database: int
    user: str | None
    password: str | None = field(repr=False)
    uses_tls: bool
    #: The file with the certificates to trust; None for those of the system.
    ca_file: str | None
    lease: float
    reconnect_timeout: float
    #: Whether the server may have settings with which it loses what it has confirmed.
    allows_loss: bool = False

    def __str__(self) -> str:
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{'rediss' if self.uses_tls else 'redis'}://{host}:{self.port}/{self.database}"


def parse(url: object) -> Address:
    """Raises `ValueError`, which does not quote the URL."""
    if not isinstance(url, str) or not url.startswith(("redis://", "rediss://")):
        raise _malformed("scheme")
    try:
        parts = urlsplit(url)
        port = 6379 if parts.port is None else parts.port
    except ValueError:
        # Its message quotes what may be a part of the password, so it must not become the context.
        port = 0
    if not port or not parts.hostname or "@" in parts.path + parts.query or parts.fragment:
        raise _malformed("host or port")
    database = parts.path[1:] or "0"
    if not (database.isascii() and database.isdigit() and len(database) <= 5):
        raise _malformed("database")
    options = dict(parse_qsl(parts.query, keep_blank_values=True))
    if not options.keys() <= {"allow_loss", "ca", "lease", "reconnect_timeout"}:
        raise _malformed("list of options")
    if "ca" in options and (parts.scheme != "rediss" or not options["ca"]):
        raise ValueError("ca= in the broker's URL takes a file, and needs rediss:// for TLS")
    if options.get("allow_loss", "no") not in ("yes", "no"):
        raise ValueError("allow_loss= in the broker's URL takes yes or no")
    if parts.username and not parts.password:
        raise ValueError("the broker's URL names a user without a password; write USER:PASSWORD@HOST")
    return Address(
        parts.hostname,
        port,
        int(database),
        unquote(parts.username or "") or None,
        unquote(parts.password or "") or None,
        parts.scheme == "rediss",
        options.get("ca"),
        _seconds(options, "lease", limits.REDIS_LEASE_SECONDS, limits.REDIS_LEASE_SECONDS_MIN),
        _seconds(options, "reconnect_timeout", limits.REDIS_RECONNECT_SECONDS, 0),
        options.get("allow_loss") == "yes",
    )


def _seconds(options: dict[str, str], name: str, default: float, least: float) -> float:
    try:
        seconds = float(options.get(name, default))
    except ValueError:
        seconds = -1
    if not least <= seconds <= limits.REDIS_SECONDS_MAX:
        raise ValueError(f"{name}= in the broker's URL takes {least} to {limits.REDIS_SECONDS_MAX} seconds")
    return seconds


def _malformed(part: str) -> ValueError:
    return ValueError(
        f"the {part} of the broker's URL is not valid; write {_FORM}, or rediss:// for TLS, with percent "
        "escapes for special characters in the password"
    )
