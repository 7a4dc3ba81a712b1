"""Serves a map on the loopback address.

The token is the first part of each path. So the page's relative links are those of an export, and it needs
no cookie, which browsers would send to all ports and withhold from a frame in a notebook.
"""

from __future__ import annotations

import contextlib
import html
import logging
import os
import re
import secrets
import select
import socket
import socketserver
import threading
from collections.abc import Callable
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from typing import Any

from ..._base.hyperlink import Hyperlink
from . import files, limits
from .pyramid import Pyramid
from .strangers import Strangers
from .tasks import Unwanted
from .world import Tile

ADDRESS = "127.0.0.1"
#: Any other name may be a foreign site's that resolves to this machine. The port differs behind a tunnel.
HOSTS = re.compile(r"(127\.0\.0\.1|localhost|\[::1\])(:[0-9]+)?", re.IGNORECASE)
HEADERS = {
    # Leaflet ends the request of a tile by giving its image a `data:` URL.
    "Content-Security-Policy": "default-src 'self'; img-src 'self' data:; base-uri 'none'",
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
}
_TOKEN = re.compile(rb"[A-Z]+ /+([^/? ]*)")
_PLACE = "([0-9]{1,2})/([0-9]{1,10})/([0-9]{1,10})"

log = logging.getLogger("isthmus.viz")


#: The maps whose ports were chosen. A notebook's cell that runs again has no other way to free its port.
_by_port: dict[int, Map] = {}


class Map:
    """A map that is being served. It ends with `close`, with its `with` block, or with the program."""

    def __init__(self, sort: Callable[[], Pyramid], title: str, port: int) -> None:
        # All that can be refused is, before the sorting takes its time.
        if not isinstance(port, int) or not 0 <= port <= 65535:
            raise ValueError(f"port is a whole number from 0 to 65535, not {port!r}")
        files.static()
        if (earlier := _by_port.get(port)) is not None:
            earlier.close()
        try:
            self._server = _Server(title, port)
        except OSError as error:
            raise OSError(
                error.errno, f"the map cannot use the port {port}: {error.strerror}. Choose another, or none"
            ) from None
        try:
            self._server.pyramid = sort()
            self._server.pyramid.runner.check_open()
        except BaseException:
            self._server.server_close()
            raise
        #: The address of the page, with its token.
        self.url = Hyperlink(f"http://{ADDRESS}:{self._server.server_address[1]}/{self._server.token}/")
        self._title = title
        self._closed = threading.Event()
        self._port = port
        if port:
            _by_port[port] = self
        threading.Thread(target=self._server.serve_forever, name="isthmus-map", daemon=True).start()

    def wait(self) -> None:
        """Print the address, and serve until Ctrl-C or `close`. This keeps a script from ending."""
        with self, contextlib.suppress(KeyboardInterrupt):
            print(f"The map is at {self.url} until you press Ctrl-C.", flush=True)
            self._closed.wait()

    def close(self) -> None:
        """Stop serving, and cancel the tasks that the page is waiting for."""
        if not self._closed.is_set():
            self._closed.set()
            _by_port.pop(self._port, None)
            self._server.stop()

    def __enter__(self) -> Map:  # noqa: PYI034
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __repr__(self) -> str:
        return "<Map closed>" if self._closed.is_set() else f"<Map {self.url}>"

    def _repr_html_(self) -> str | None:
        """The map itself, in a notebook."""
        if self._closed.is_set():
            return None
        return (
            f'<iframe src="{self.url}" title="{html.escape(self._title)}" '
            'style="width: 100%; height: 600px; border: 0; border-radius: 10px"></iframe>'
            f'<a href="{self.url}" target="_blank" rel="noreferrer">Open in a new tab</a>'
        )


class _Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True
    request_queue_size = socket.SOMAXCONN
    pyramid: Pyramid

    def __init__(self, title: str, port: int) -> None:
        self.title, self.token = title, secrets.token_urlsafe(24)
        self.connections: set[socket.socket] = set()
        self.strangers = Strangers()
        super().__init__((ADDRESS, port), _Handler)

    def stop(self) -> None:
        # This wakes the thread that accepts, which would notice only at its next poll.
        self.socket.shutdown(socket.SHUT_RDWR)
        self.shutdown()
        self.server_close()
        for connection in list(self.connections):
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def service_actions(self) -> None:
        self.strangers.end_overdue()

    def process_request(self, request: Any, client_address: Any) -> None:
        self.strangers.add(request)
        self.connections.add(request)
        super().process_request(request, client_address)

    def close_request(self, request: Any) -> None:
        self.strangers.remove(request)
        self.connections.discard(request)
        super().close_request(request)


class _Handler(BaseHTTPRequestHandler):
    server: _Server
    raw_requestline: bytes
    protocol_version = "HTTP/1.1"
    timeout = limits.IDLE_SECONDS
    disable_nagle_algorithm = True

    def handle(self) -> None:
        with contextlib.suppress(ConnectionError, Unwanted):
            super().handle()

    def log_message(self, *_: Any) -> None:
        """The paths contain the token."""

    def parse_request(self) -> bool:
        """Check the token in the first line, which has at most 64 KiB. The headers could have megabytes."""
        given = _TOKEN.match(self.raw_requestline)
        if given and secrets.compare_digest(given[1], self.server.token.encode()):
            self.server.strangers.remove(self.connection)
            return super().parse_request()
        self.requestline, self.request_version = "", self.protocol_version
        reason = "Open this map with its whole address, which is in `url`."
        self._refuse(HTTPStatus.FORBIDDEN, reason, Connection="close")
        return False

    def do_GET(self) -> None:
        _, slash, name = self.path.partition("?")[0].removeprefix("/").partition("/")
        if not HOSTS.fullmatch(self.headers.get("Host", "")):
            self._refuse(HTTPStatus.FORBIDDEN, f"Open this map as {ADDRESS} or localhost.")
        elif not slash:
            self._send(HTTPStatus.TEMPORARY_REDIRECT, b"", {"Location": f"/{self.server.token}/"})
        else:
            self._answer(name or "index.html")

    def _answer(self, name: str) -> None:
        try:
            body = self._content(name)
        except Unwanted:
            raise
        except Exception as error:
            log.warning("%s of a map failed: %r", name, error)
            self._refuse(HTTPStatus.INTERNAL_SERVER_ERROR, f"{type(error).__name__}: {error}")
            return
        if body is None:
            self._refuse(HTTPStatus.NOT_FOUND, "This map has no such file.")
            return
        # Another map has another token, so nothing changes under its name.
        keep = f"private, max-age={limits.CACHE_SECONDS}, immutable"
        kind = files.TYPES[os.path.splitext(name)[1]]
        self._send(HTTPStatus.OK, body, {"Content-Type": kind, "Cache-Control": keep})

    def _content(self, name: str) -> bytes | None:
        pyramid = self.server.pyramid
        if name in files.static():
            return files.static()[name].read_bytes()
        if name == "scene.js":
            return files.script(pyramid.description(self.server.title))
        with pyramid.runner.job(self._is_wanted) as job:
            if (tile := _place(rf"tiles/{_PLACE}\.png", name)) is not None:
                return pyramid.cached_picture(job, tile)
            if (tile := _place(rf"marks/{_PLACE}\.js", name)) is not None:
                return files.script(job.result(pyramid.marks(job, tile, limits.MARKS_MAX)))
            if (tile := _place(rf"marks/largest/{_PLACE}\.js", name)) is not None:
                return files.script(pyramid.largest(job, tile))
            if match := re.fullmatch(r"search/((?:[0-9a-f]{2})+)\.js", name):
                return files.script(pyramid.find(job, bytes.fromhex(match[1]).decode(errors="replace")))
            if (pixel := _place(rf"rows/{_PLACE}\.js", name, limits.TILE)) is not None:
                return files.script(pyramid.nearest(job, *pixel))
            if (match := re.fullmatch(r"legends/([0-9]{1,2})\.js", name)) and int(match[1]) < limits.LEVELS:
                return files.script(pyramid.legends(job, int(match[1])))
        return None

    def _is_wanted(self) -> bool:
        """A browser closes the connection of a tile that has left the view."""
        poll = select.poll()
        poll.register(self.connection, getattr(select, "POLLRDHUP", select.POLLHUP))
        return not poll.poll(0)

    def _refuse(self, status: HTTPStatus, reason: str, **more: str) -> None:
        headers = {"Content-Type": "text/plain; charset=utf-8", "Cache-Control": "no-store", **more}
        self._send(status, reason.encode(errors="replace"), headers)

    def _send(self, status: HTTPStatus, body: bytes, headers: dict[str, str]) -> None:
        self.send_response(status)
        for name, value in {**HEADERS, **headers, "Content-Length": str(len(body))}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)


def _place(pattern: str, name: str, per_tile: int = 1) -> Tile | None:
    """The level, column and row in a name, if the world has them."""
    match = re.fullmatch(pattern, name)
    if match is None:
        return None
    place = Tile(*map(int, match.groups()))
    exists = place.level < limits.LEVELS and max(place.column, place.row) < per_tile << place.level
    return place if exists else None
