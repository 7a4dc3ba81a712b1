"""Reads from web servers of its own. test_urls.py runs it in a network that has only loopback."""

from __future__ import annotations

import base64
import gzip
import io
import itertools
import os
import re
import threading
import time
import traceback
import zipfile
import zlib
from email.utils import formatdate
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from unittest.mock import patch
from urllib.parse import urlsplit

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import isthmus
from isthmus import graph, viz
from isthmus_bridge.runtime.files import web
from isthmus_bridge.runtime.files.listing import files_of
from isthmus_bridge.runtime.files.reading import is_fetched_whole, opened

HOME, CLOSED = "http://127.0.0.1:8000", "http://127.0.0.1:8001"
FILES, SEEN, COUNTER = {"e.csv": b"from,to\n1,2\n2,3\n"}, [], itertools.count()


def steady(content):
    return {"ETag": f'"{zlib.crc32(content)}"', "Last-Modified": formatdate(0)}


HABITS = {
    "steady": steady,
    "old": lambda content: {"Last-Modified": formatdate(zlib.crc32(content) >> 4)},
    "gzip-if-asked": steady,
    "no-ranges": steady,
    "gzip": lambda content: steady(content) | {"Content-Encoding": "gzip"},
    "deflate": lambda _: {"Content-Encoding": "deflate"},
    "now": lambda _: {"Last-Modified": formatdate(time.time() + next(COUNTER))},
    "weak": lambda _: {"ETag": 'W/"1"'},
    "changing": lambda content: steady(content) | {"ETag": f'"{next(COUNTER) % 2}"'},
    "clock": lambda _: {"ETag": f'"{int(time.time())}"'},
    "bare": lambda _: {},
}


class Handler(BaseHTTPRequestHandler):
    """It also answers as a proxy."""

    def do_GET(self):
        SEEN.append((self.path, self.headers["Proxy-Authorization"]))
        _, habit, name = urlsplit(self.path).path.split("/")
        status, content = (200, FILES[name]) if name in FILES else (404, b"")
        headers = HABITS.get(habit, HABITS["gzip"])(content)
        if habit == "gzip-if-asked" and "gzip" in self.headers["Accept-Encoding"]:
            headers["Content-Encoding"] = "gzip"
        if encoding := headers.get("Content-Encoding"):
            content = (gzip if encoding == "gzip" else zlib).compress(content, 1)
        if habit == "moved":
            status, headers["Location"] = 302, f"{HOME}/bare/{name}"
        elif habit == "cut":
            content = content[:-12]
        elif self.headers["Range"] and status == 200 and habit != "no-ranges":
            start, last = map(int, re.findall(r"\d+", self.headers["Range"]))
            headers["Content-Range"] = f"bytes {start}-{last}/{len(content)}"
            status, content = 206, content[start : last + 1]
        self.send_response(status)
        for header in (headers | {"Content-Length": len(content)}).items():
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(content)

    def do_CONNECT(self):
        SEEN.append((self.path, self.headers["Proxy-Authorization"]))
        self.send_error(407)

    def log_message(self, *_):
        pass


def content_of(copies):
    with opened(copies) as file:
        return file.read()


def fetched(url):
    return content_of(files_of(url)[0].copies)


def versions():
    for habit, size in itertools.product(HABITS, (10, web.SMALL_BYTES + 10)):
        FILES["a"] = b"1" + bytes(size)
        copies = files_of(f"{HOME}/{habit}/a")[0].copies
        assert content_of(copies) == FILES["a"], habit
        assert is_fetched_whole(copies) == (size == 10 or habit not in ("steady", "old", "gzip-if-asked"))
        FILES["a"] = b"2" + bytes(size)
        with pytest.raises(OSError, match="it has changed"):
            content_of(copies)
    for path, words in {"cut/e.csv": "ended before", "bare/none": "no such file"}.items():
        with pytest.raises(OSError, match=words):
            fetched(f"{HOME}/{path}")


def proxies():
    with zipfile.ZipFile(packed := io.BytesIO(), "w") as archive:
        archive.writestr("e.csv", FILES["e.csv"])
    FILES["e.zip"] = packed.getvalue()
    for url, settings in [
        (f"{CLOSED}/bare/e.csv", {"HTTP_PROXY": HOME, "HTTPS_PROXY": CLOSED}),
        (f"{CLOSED}/bare/e.csv", {"http_proxy": "127.0.0.1:8000", "HTTP_PROXY": CLOSED}),
        (f"zip://e.csv::{CLOSED}/bare/e.zip", {"HTTP_PROXY": HOME}),
        (f"{HOME}/bare/e.csv", {"HTTP_PROXY": CLOSED, "NO_PROXY": "localhost, 127.0.0.1"}),
        (f"{HOME}/bare/e.csv", {"HTTP_PROXY": CLOSED, "no_proxy": "127.0.0.0/8"}),
        (f"{CLOSED}/moved/e.csv", {"HTTP_PROXY": HOME, "NO_PROXY": "127.0.0.1:8000"}),
    ]:
        with patch.dict(os.environ, settings):
            assert fetched(url) == FILES["e.csv"]
    assert SEEN[-1] == ("/bare/e.csv", None)
    for scheme, words in {"http": "407", "socks5": "HTTPS_PROXY is not"}.items():
        proxy = f"{scheme}://me:hush@127.0.0.1:8000"
        with patch.dict(os.environ, HTTPS_PROXY=proxy), pytest.raises(OSError, match=words) as raised:
            fetched("https://127.0.0.1:8001/a")
        assert "hush" not in "".join(traceback.format_exception(raised.value))
    assert SEEN[-1] == ("127.0.0.1:8001", f"Basic {base64.b64encode(b'me:hush').decode()}")


def tables():
    points = pa.table({"x": [0, 3], "y": [0, 1], "filler": [bytes(web.SMALL_BYTES), b""]})
    pq.write_table(points, content := io.BytesIO(), compression="none")
    FILES["p"] = content.getvalue()
    with patch.dict(os.environ, HTTP_PROXY=HOME), isthmus.Client(slots=1):
        for habit in "gzip", "now", "steady":
            assert graph.read(f"{CLOSED}/{habit}/e.csv").edges().to_list() == [(1, 2), (2, 3)]
            assert viz.points(f"{CLOSED}/{habit}/p").bounds.x1 == 3


if __name__ == "__main__":
    server = ThreadingHTTPServer(("127.0.0.1", 8000), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    versions()
    proxies()
    tables()
