"""Connects to an existing Dask scheduler, with TLS if it wants that. The keys are in Dask's configuration."""

from __future__ import annotations

import contextlib
import socket
import ssl
from typing import Any

import distributed
from distributed.comm.addressing import get_address_host_port

from isthmus_bridge.backends.base import BackendError
from isthmus_bridge.engines.dask import port

__all__ = ["complete", "connect"]

GREETING_SECONDS = 0.5
"""A scheduler without TLS greets first. One that is silent for so long is asked for a TLS handshake."""
_KEYS = "distributed.comm.tls.ca-file, .client.cert and .client.key in Dask's configuration"


def complete(place: str) -> str:
    """The address of a scheduler with its protocol. Raises `BackendError` if the keys do not suit it."""
    has_keys = _has_keys()
    is_required = distributed.Security().require_encryption
    if "://" not in place:
        place = f"{'tls' if is_required else 'tcp'}://{place}"
    if place.startswith("tls://") and not has_keys:
        raise BackendError(f"{place} needs keys: set {_KEYS}")
    if place.startswith("tcp://") and is_required:
        raise BackendError(f"Dask's configuration has require-encryption, which forbids {place}")
    return place


def connect(address: str, *, is_first: bool, **how: Any) -> Any:
    """A client of the scheduler. Until it has answered once, a failure of TLS is a wrong setting."""
    words = port.first_words(address, how["timeout"])
    if problem := port.stranger(words):
        raise (BackendError if is_first else OSError)(problem)
    if words == b"":
        if _speaks_tls(address):
            return connect(complete(address.replace("tcp", "tls", 1)), is_first=is_first, **how)
        # A blocked scheduler does the same, and so does a tunnel without its other end.
        raise OSError("something listens there, but does not greet as a scheduler of Dask: check the port")
    try:
        return distributed.Client(address, **how)
    except OSError as error:
        if is_first and (cause := _tls_error(error)):
            raise BackendError(
                f"TLS with {address} failed ({cause}): check that the scheduler uses TLS, and {_KEYS}"
            ) from error
        raise


def _has_keys() -> bool:
    try:
        return distributed.Security().get_connection_args("client")["ssl_context"] is not None
    except (OSError, ValueError) as error:
        raise BackendError(f"the keys for TLS cannot be read ({error}): check {_KEYS}") from error


def _speaks_tls(address: str) -> bool:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    try:
        with socket.create_connection(get_address_host_port(address), GREETING_SECONDS) as connection:
            with contextlib.suppress(TimeoutError):
                connection.recv(1)
                return False
            connection.settimeout(10 * GREETING_SECONDS)
            context.wrap_socket(connection, server_hostname="dask").close()
    except OSError as error:
        # The context trusts nobody, so the handshake ends with the scheduler's certificate.
        return isinstance(error, ssl.SSLCertVerificationError)
    return True


def _tls_error(error: BaseException | None) -> ssl.SSLError | None:
    while error is not None:
        # Tornado keeps the cause in an attribute of its own.
        for one in (error, getattr(error, "real_error", None)):
            if isinstance(one, ssl.SSLError) and not isinstance(one, ssl.SSLEOFError):
                return one
        error = error.__cause__
    return None
