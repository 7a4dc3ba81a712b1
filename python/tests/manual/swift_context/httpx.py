"""The part of httpx 0.28 that the guide to bindings calls, because the tests do not install that package.

Keep the parameters in the order that httpx has, because Swift requires it of the arguments.
"""

from __future__ import annotations

from collections.abc import Mapping


class URL: ...


class QueryParams: ...


class Timeout: ...


class Response:
    @property
    def text(self) -> str: ...


class Client:
    def __init__(self, *, timeout: Timeout | float | None = 5, base_url: URL | str = "") -> None: ...
    def __enter__(self) -> Client: ...  # noqa: PYI034
    def __exit__(self, *details: object) -> None: ...
    def get(
        self, url: URL | str, *, params: QueryParams | Mapping[str, str | int] | None = None
    ) -> Response: ...
