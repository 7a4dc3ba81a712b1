"""Reads one version of a file from a web server.

Servers compress files, ignore ranges, and send validators that change without the content, or stay although
it changes. So a file is fetched as a whole and known by its SHA-256. The exception is a large file whose
server has shown that it sends ranges under a strong and steady validator.

Ranges are used for a file above 4 MiB if the server sends them uncompressed, with a stable, strong `ETag`, or
with no `ETag` and a `Last-Modified` that is at least an hour old. Otherwise a text file is read as one piece,
and a Parquet file is downloaded once for each piece. HTTP URLs cannot name folders or patterns.
"""

from __future__ import annotations

import gzip
import hashlib
import io
import re
import tempfile
import time
from collections.abc import Sequence
from importlib import import_module
from typing import IO, Any, Final

from isthmus_bridge.base import oldest
from isthmus_bridge.runtime.files.proxies import request_class

__all__ = ["download", "is_digest", "options_for", "part", "stamp"]

#: A firewall that drops packets must not keep a client from asking its workers for long.
_CONNECT_SECONDS: Final = 5
#: A web server that sends nothing for so long has failed.
_SILENT_SECONDS: Final = 120
#: Fetching so much a few times costs little, so no validator is relied on. It also stays in memory.
SMALL_BYTES: Final = 4 << 20
#: A later `Last-Modified` may only say when a cache was filled.
_SETTLED_SECONDS: Final = 3600
#: Many ETags are made from a time in whole seconds.
_TICK_SECONDS: Final = 1.0
#: A validator is asked for so many more times, since the servers behind one name may each have their own.
_CONFIRMATIONS: Final = 3


def options_for(url: str, **session: Any) -> dict[str, Any]:
    """Those of fsspec's file system, with what the user has configured there."""
    own = import_module("fsspec.config").conf.get(url.partition(":")[0], {}).get("client_kwargs", {})
    limit = import_module("aiohttp").ClientTimeout(sock_connect=_CONNECT_SECONDS, sock_read=_SILENT_SECONDS)
    session = {"timeout": limit, "request_class": request_class(), **own, **session}
    # A signature holds only for the URL as it is spelled.
    return {"client_kwargs": session, "encoded": "?" in url and " " not in url}


def _get(url: str, body: IO[bytes] | None, span: range | None = None, *, decodes: bool = False) -> Any:
    """The response, whose headers fsspec would not give together with the content."""
    try:
        oldest.require("fsspec")
        system, _ = import_module("fsspec.core").url_to_fs(url, **options_for(url, auto_decompress=decodes))
    except ImportError as error:
        raise ImportError(f"{error}. Install fsspec and aiohttp") from None
    headers = {**system.kwargs.get("headers", {}), "Accept-Encoding": "identity" if span else "gzip"}
    if span:
        headers["Range"] = f"bytes={span[0]}-{span[-1]}"

    async def get() -> Any:
        session = await system.set_session()
        async with session.get(system.encode_url(url), **system.kwargs | {"headers": headers}) as response:
            if response.status == 404:
                raise FileNotFoundError
            if body is not None:
                response.raise_for_status()
                if response.status not in ((200, 206) if span else (200, 203, 204)):
                    raise OSError(f"the server has answered with status {response.status}, not with the file")
                async for chunk in response.content.iter_any():
                    body.write(chunk)
            return response

    return import_module("fsspec.asyn").sync(system.loop, get)


def _encoding(response: Any) -> str:
    return str(response.headers.get("Content-Encoding", "")).lower().removeprefix("identity")


def _version(response: Any) -> str:
    return str(response.headers.get("ETag") or response.headers.get("Last-Modified", ""))


def _range(response: Any) -> tuple[int, int] | None:
    """Where the answer begins, and the size of the file."""
    found = re.fullmatch(r"bytes (\d+)-\d+/(\d+)", response.headers.get("Content-Range", ""))
    return (int(found[1]), int(found[2])) if found and response.status == 206 else None


def _age(response: Any) -> float:
    """The seconds since the last change, by the clock of the server. 0 if it does not say."""
    from email.utils import mktime_tz, parsedate_tz

    now, then = (parsedate_tz(response.headers.get(name, "")) for name in ("Date", "Last-Modified"))
    return mktime_tz(now) - mktime_tz(then) if now and then else 0


def is_digest(version: object) -> bool:
    """Whether this version in a stamp is that of `download`."""
    return re.fullmatch("[0-9a-f]{64}", str(version)) is not None


def _validated(response: Any) -> tuple[int, str] | None:
    found, version = _range(response), _version(response)
    if not found or found[1] <= SMALL_BYTES or _encoding(response) or is_digest(version):
        return None
    if response.headers.get("ETag"):
        return None if version.startswith("W/") else (found[1], version)
    return (found[1], version) if _age(response) >= _SETTLED_SECONDS else None


def stamp(url: str) -> tuple[int, str]:
    """The size, and a validator or a digest."""
    first = _get(url, None, range(1))
    if found := _validated(first):
        if _age(first) <= _TICK_SECONDS:
            time.sleep(_TICK_SECONDS)
        if all(_validated(_get(url, None, range(1))) == found for _ in range(_CONFIRMATIONS)):
            return found
    return download(url, None)


def download(url: str, target: IO[bytes] | None) -> tuple[int, str]:
    """Write the file without its Content-Encoding. Returns its size and its digest."""
    with tempfile.SpooledTemporaryFile(SMALL_BYTES) as body:
        encoding = _encoding(_get(url, body))
        # aiohttp would take gzip that is cut off for the whole file.
        is_gzip = encoding in ("gzip", "x-gzip")
        if encoding and not is_gzip:
            body.truncate(body.seek(0))
            _get(url, body, decodes=True)
        body.seek(0)
        content, whole = gzip.GzipFile("", "rb", fileobj=body) if is_gzip else body, hashlib.sha256()
        while chunk := content.read(SMALL_BYTES):
            whole.update(chunk)
            if target is not None:
                target.write(chunk)
        return content.tell(), whole.hexdigest()


def part(url: str, span: range, stamps: Sequence[tuple[Any, ...]]) -> bytes | None:
    """The bytes from the start of a range, perhaps fewer or more. None if they are of another version."""
    response = _get(url, body := io.BytesIO(), span)
    start, size = _range(response) or (0, body.tell())
    if _encoding(response) or start > span.start:
        raise OSError("the server has not sent the range of bytes that it was asked for")
    return body.getvalue()[span.start - start :] if (size, _version(response)) in stamps else None
