"""The regions of S3 buckets. Arrow uses the region that it is given, and follows no redirect to another."""

from __future__ import annotations

import os
import re
from typing import Any, Final

from isthmus_bridge.runtime.files.proxies import endpoint_of, proxy_for

__all__ = ["is_wrong_region", "learn", "region_of"]

_WRONG_REGION: Final = re.compile(
    r"HTTP status (301|400)|PermanentRedirect|AuthorizationHeaderMalformed|configured region is"
)
#: One request without a body, after which the original error is raised.
_ASK_SECONDS: Final = 10

#: The buckets that have turned out to be outside the region of the environment.
_learned: dict[str, str] = {}


def region_of(bucket: str) -> str | None:
    """None if Arrow has to ask Amazon for it."""
    usual = os.environ.get("AWS_REGION") or os.environ.get("AWS_DEFAULT_REGION")
    return _learned.get(bucket, usual)


def is_wrong_region(error: BaseException) -> bool:
    """Whether this error of Arrow may mean that the bucket is in another region."""
    return isinstance(error, OSError) and _WRONG_REGION.search(str(error)) is not None


def learn(system: Any, bucket: str) -> bool:
    """Ask the endpoint of Arrow's file system for the bucket's region. Returns whether it is another one."""
    # Its import is slow, and most processes read no URL.
    from urllib.error import HTTPError
    from urllib.request import ProxyHandler, Request, build_opener

    url = f"{endpoint_of(system).rstrip('/')}/{bucket}"
    proxy = proxy_for(url)
    opener = build_opener(ProxyHandler({url.partition(":")[0]: proxy} if proxy else {}))
    try:
        with opener.open(Request(url, method="HEAD"), timeout=_ASK_SECONDS) as answer:
            region = answer.headers["x-amz-bucket-region"]
    except HTTPError as refusal:
        # S3 names the region also to a caller without credentials.
        with refusal:
            region = refusal.headers["x-amz-bucket-region"]
    except OSError:
        return False
    if not region or region == system.region:
        return False
    _learned[bucket] = region
    return True
