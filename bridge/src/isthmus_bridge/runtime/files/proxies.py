"""The proxy that the environment names for a URL. Neither fsspec nor Arrow's S3 looks for one."""

from __future__ import annotations

import contextlib
import functools
import ipaddress
from importlib import import_module
from typing import Any
from urllib.parse import urlsplit

__all__ = ["behind_proxy", "endpoint_of", "proxy_for", "request_class"]


def proxy_for(url: str) -> str | None:
    """As urllib chooses it. As for curl, `NO_PROXY` may also have networks."""
    # Its import is slow, and most processes read no URL.
    from urllib.request import getproxies, proxy_bypass

    parts, proxies = urlsplit(url), getproxies()
    if not (proxy := proxies.get(parts.scheme)) or proxy_bypass(parts.netloc.rpartition("@")[2]):
        return None
    for entry in proxies.get("no", "").split(","):
        with contextlib.suppress(ValueError):
            if ipaddress.ip_address(parts.hostname or "") in ipaddress.ip_network(entry.strip(), False):
                return None
    proxy = proxy if "://" in proxy else f"http://{proxy}"
    # The message of a parser would show a part of the password.
    with contextlib.suppress(ValueError):
        found = urlsplit(proxy)
        if found.scheme in ("http", "https") and found.hostname and found.port != 0:
            port = "" if found.port else ":80" if found.scheme == "http" else ":443"
            return f"{found.scheme}://{found.netloc}{port}"
    raise OSError(
        f"{parts.scheme.upper()}_PROXY is not the address of an HTTP proxy, such as http://proxy:3128. "
        "Correct it, or name the server in NO_PROXY"
    )


@functools.cache
def request_class() -> type:
    """Makes aiohttp choose a proxy for each request, also after a redirect.

    Its own `trust_env` would send the passwords of .netrc, and pass by a proxy at an https:// address.
    """
    base: Any = import_module("aiohttp").ClientRequest

    class Request(base):  # type: ignore[misc]
        def __init__(self, method: str, url: Any, **options: Any) -> None:
            if options.get("proxy") is None and (proxy := proxy_for(str(url))):
                options["proxy"] = type(url)(proxy)
            super().__init__(method, url, **options)

    return Request


def endpoint_of(system: Any) -> str:
    """The URL to which Arrow's file system for S3 sends its requests."""
    _, (options,) = system.__reduce__()
    endpoint: str = options["endpoint_override"] or f"s3.{options['region']}.amazonaws.com"
    return endpoint if "://" in endpoint else f"{options['scheme']}://{endpoint}"


def behind_proxy(system: Any) -> Any:
    """Arrow's file system for S3, with the proxy for its endpoint."""
    # A URL cannot name a proxy, and only pickling gives the options that Arrow has taken from one.
    rebuild, (options,) = system.__reduce__()
    proxy = proxy_for(endpoint_of(system))
    return rebuild(options | {"proxy_options": proxy}) if proxy else system
