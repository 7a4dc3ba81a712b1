"""The objects behind URLs, through fsspec or Arrow. Each error is an `OSError` without secrets.

Arrow also reads the URLs that contain credentials or options, as in
`s3://logs/a.csv?endpoint_override=minio:9000&scheme=http`. In a URL, `?` starts the query and is not a
wildcard.

`HTTP_PROXY`, `HTTPS_PROXY` and `NO_PROXY`, in upper or lower case, apply to web servers and to S3 through
Arrow. Behind a proxy, S3 needs `AWS_REGION` or an explicit endpoint. Other schemes follow the rules of their
fsspec packages.
"""

from __future__ import annotations

import contextlib
import errno
import functools
import hashlib
import os
import re
from collections.abc import Callable, Sequence
from importlib import import_module
from typing import IO, Any, Final, ParamSpec, TypeVar
from urllib.parse import quote

from isthmus_bridge.base import oldest
from isthmus_bridge.runtime.files import regions, web
from isthmus_bridge.runtime.files.names import joined, links, scrubbed, shown
from isthmus_bridge.runtime.files.proxies import behind_proxy

__all__ = ["Stamp", "below", "download", "is_web", "part", "read", "remove", "stamp", "write"]

P = ParamSpec("P")
T = TypeVar("T")

Stamp = tuple[Any, ...]
"""The size of a file, and then what tells its versions apart."""

_OF_ARROW: Final = frozenset({"s3", "gs", "gcs", "hdfs", "viewfs", "abfs", "abfss"})
#: What the file systems of fsspec call a version, the most exact first.
_VERSIONS: Final = ("ETag", "etag", "sha", "blob_id", "mtime", "Last-Modified", "last_modified", "modify")
#: The buckets for which a process keeps its connections.
_STORES_KEPT: Final = 32
_DENIED: Final = re.compile(r"ACCESS_DENIED|Access ?Denied|Forbidden|HTTP status 403")
_TO_READ: Final = (
    "Check that the credentials have the permissions s3:GetObject and s3:ListBucket. Without the second, S3 "
    "denies access to an object that does not exist"
)
#: What to say if S3 denies these functions, which do not read an object.
_PERMISSIONS: Final = {
    "below": "Check that the credentials have the permission s3:ListBucket",
    "write": "Check that the credentials have the permission s3:PutObject",
    "remove": "Check that the credentials have the permissions s3:DeleteObject and s3:GetObject",
}


def is_web(url: str) -> bool:
    """A web server has no folders and no patterns, and cannot be written to."""
    return url.lower().startswith(("http://", "https://"))


def _guarded(function: Callable[P, T]) -> Callable[P, T]:
    @functools.wraps(function)
    def guarded(*args: P.args, **kwargs: P.kwargs) -> T:
        url, cause = str(args[0]), None
        try:
            try:
                return function(*args, **kwargs)
            except OSError as error:
                if not _finds_region(url, error):
                    raise
            return function(*args, **kwargs)
        except MemoryError:
            raise
        except Exception as error:
            if not isinstance(error, FileNotFoundError):
                cause = scrubbed(str(error) or type(error).__name__, url)
                if links(url)[-1].startswith("s3:") and _DENIED.search(cause):
                    cause = f"{cause.rstrip('.')}. {_PERMISSIONS.get(function.__name__, _TO_READ)}"
            elif is_web(links(url)[-1]) and error.__cause__ and getattr(error.__cause__, "status", 0) != 404:
                # To fsspec, each failure of a web server is a missing file.
                cause = scrubbed(str(error.__cause__) or type(error.__cause__).__name__, url)
        # Outside the handler, so that no traceback leads to the library's own exception.
        raise OSError(errno.EIO if cause else errno.ENOENT, cause or "there is no such file", shown(url))

    return guarded


def _bucket(url: str) -> str:
    return shown(url).partition("://")[2].partition("/")[0]


def _finds_region(url: str, error: OSError) -> bool:
    """Whether the request has gone to the wrong region, and the next one will not."""
    if not url.startswith("s3:") or "region=" in url.partition("?")[2] or not regions.is_wrong_region(error):
        return False
    system, _, is_arrow = _opened(url)
    return is_arrow and regions.learn(system, _bucket(url))


@functools.lru_cache(_STORES_KEPT)
def _of_arrow(root: str, region: str | None, _environment: object) -> tuple[Any, str]:
    if root.startswith("s3:") and region and "region=" not in root:
        # Arrow would ask Amazon for it.
        root += f"{'&' if '?' in root else '?'}region={quote(region)}"
    system, path = import_module("pyarrow.fs").FileSystem.from_uri(root)
    return behind_proxy(system) if system.type_name == "s3" else system, path.rstrip("/")


def _of_fsspec(url: str) -> tuple[Any, str]:
    oldest.require("fsspec")
    last = links(url)[-1]
    options = web.options_for(last) if is_web(last) else {}
    if options and last != url:
        options = {last.partition(":")[0]: options}
    system, path = import_module("fsspec.core").url_to_fs(url, **options)
    system.invalidate_cache()
    return system, path


def _opened(url: str) -> tuple[Any, str, bool]:
    """The file system, the path in it, and whether it is one of Arrow."""
    scheme = url.partition(":")[0]
    # Only Arrow takes options and keys in the URL of a bucket.
    if scheme not in _OF_ARROW or not re.search(r"\?|://[^/]*:[^?]*@", url):
        try:
            return *_of_fsspec(url), False
        except ImportError as error:
            if scheme not in _OF_ARROW:
                raise ImportError(f"{error}. Install fsspec, and what it needs for {scheme}://") from None
    base, mark, query = url.partition("?")
    key = shown(url).partition("://")[2].partition("/")[2]
    root = re.sub(r"(?<=://).*(?=@)", lambda user: user[0].replace("/", "%2F"), base.removesuffix(key))
    environment = sorted(
        one
        for one in os.environ.items()
        if one[0].startswith(("AWS_", "AZURE_", "GOOGLE_")) or one[0].upper().endswith("_PROXY")
    )
    try:
        system, top = _of_arrow(root + mark + query, regions.region_of(_bucket(url)), tuple(environment))
    except ImportError as error:
        raise ImportError(f"{error}. Install pyarrow, or fsspec and what it needs for {scheme}://") from None
    return system, f"{top}/{key}".rstrip("/"), True


@_guarded
def stamp(url: str, /) -> Stamp:
    """That of an object. Raises `FileNotFoundError` for a folder too."""
    if is_web(url):
        return web.stamp(url)
    system, path, is_arrow = _opened(url)
    if is_arrow:
        if "/" not in path or (system.type_name != "s3" and not system.get_file_info(path).is_file):
            raise FileNotFoundError
        with system.open_input_file(path) as file:
            # Times have only whole seconds.
            tags = {name.lower(): value for name, value in file.metadata().items()}
            return file.size(), tags.get("etag", b"").decode() or str(system.get_file_info(path).mtime_ns)
    about = system.info(path)
    if about["type"] == "directory":
        raise FileNotFoundError
    version = next((about[name] for name in _VERSIONS if about.get(name)), None)
    if version is None or about["size"] is None:
        content = system.cat_file(path)
        return len(content), hashlib.sha256(content).hexdigest()
    return about["size"], str(version)


@_guarded
def below(url: str, /, *, deep: bool = True) -> list[str]:
    """The names of the objects in a folder, relative to it and sorted."""
    if is_web(url):
        return []
    system, path, is_arrow = _opened(url)
    if is_arrow:
        selector = import_module("pyarrow.fs").FileSelector(path, allow_not_found=True, recursive=deep)
        found = [one.path for one in system.get_file_info(selector) if one.is_file]
    else:
        found = system.find(path, maxdepth=None if deep else 1)
    start = path.rstrip("/") + "/" if path else ""
    return sorted(one[len(start) :] for one in found if one.startswith(start) and not one.endswith("/"))


@_guarded
def read(url: str, /, start: int = 0, end: int | None = None) -> bytes:
    """An object, or a range of it. A web server may ignore the range, and send all."""
    system, path, is_arrow = _opened(url)
    if not is_arrow:
        return bytes(system.cat_file(path) if end is None else system.cat_file(path, start=start, end=end))
    with system.open_input_file(path) as file:
        return bytes(file.read() if end is None else file.read_at(end - start, start))


def part(url: str, /, span: range, stamps: Sequence[Stamp]) -> bytes | None:
    """Bytes from the start of a range. None if the object no longer has one of these stamps."""
    if is_web(url):
        return _guarded(web.part)(url, span, stamps)
    found = read(url, span.start, span.stop)
    # Unlike an open file, an object can be replaced between two requests.
    if stamp(url) not in stamps or len(found) not in {len(span), stamps[0][0]}:
        return None
    return found if len(found) == len(span) else found[span.start :]


@_guarded
def download(url: str, /, target: IO[bytes]) -> Stamp:
    """Write all of a file of a web server. Returns the stamp of what was written."""
    return web.download(url, target)


@_guarded
def write(url: str, /, content: bytes) -> None:
    """Create or replace an object."""
    if is_web(url):
        raise OSError("a web server cannot be written to")
    system, path, is_arrow = _opened(url)
    if is_arrow:
        with system.open_output_stream(path, compression=None) as file:
            file.write(content)
        return
    # Buckets need no folders, and a misspelt one must not be created.
    if not getattr(system, "async_impl", False):
        with contextlib.suppress(FileExistsError):
            system.makedirs(path.rpartition("/")[0], exist_ok=True)
    system.pipe_file(path, content)


@_guarded
def remove(url: str, /, name: str) -> None:
    """Delete an object of a folder."""
    system, path, is_arrow = _opened(joined(url, name))
    (system.delete_file if is_arrow else system.rm_file)(path)
