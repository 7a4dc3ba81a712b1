"""Tells URLs from paths, and keeps their secrets out of texts."""

from __future__ import annotations

import os
import re
from typing import Any, Final
from urllib.parse import unquote, unquote_plus

__all__ = ["is_url", "joined", "links", "scrubbed", "shown", "text_of", "without_secrets"]

#: fsspec chains schemes with `::`.
_URL: Final = re.compile(r"(\w+::)*[A-Za-z][\w+.-]+://")
#: A secret key may have slashes that nobody has escaped. Digits before a slash are a port, except for S3.
_USER: Final = re.compile(r"(?<=://)([^/?]*|[^/?:]*:(?!\d+/)[^?@]*|(?<=s3://)[^/?:]*:[^?@]*)@")
#: The options of Arrow that say which store is meant. Any other part of a query may be a token.
_PUBLIC: Final = frozenset({"region", "scheme", "endpoint_override"})
#: Replacing a shorter value wherever it stands would garble a message, and give the value away.
_SECRET_CHARACTERS_MIN: Final = 4


def is_url(name: object) -> bool:
    """Whether this is a text with a scheme."""
    return isinstance(name, str) and _URL.match(name) is not None


def text_of(path: Any) -> str:
    """A path or a URL as a text. A `file://` URL becomes its path."""
    name = os.fsdecode(path)
    if found := re.match(r"file://(localhost(?=/))?", name):
        return unquote(name[found.end() :])
    if (found := re.match(r"(s3|gs|gcs|abfss?|hdfs|https?):/(?!/)", name)) and not os.path.exists(found[0]):
        raise ValueError(f"a Path has turned {found[1]}:// into {found[0]}. Pass the URL as a text")
    return name


def joined(url: str, tail: str) -> str:
    """A URL below another, with the same query."""
    base, mark, query = url.partition("?")
    return f"{base.rstrip('/')}/{tail}{mark}{query}" if tail else url


def links(url: str) -> list[str]:
    """The URLs that fsspec has chained."""
    return re.split(r"::(?=\w+://)", url)


def shown(name: str) -> str:
    """A URL without its user, password and query. A path stays as it is."""
    if not is_url(name):
        return name
    return "::".join(_USER.sub("", link) for link in links(name)).partition("?")[0]


def without_secrets(text: str) -> str:
    """With each URL in it as `shown` gives it."""
    return re.sub(r"\b\w+://[^\s'\"\\]+", lambda found: shown(found[0]), text)


def scrubbed(text: str, url: str) -> str:
    """The message of a library, without the secrets of the URL that it is about."""
    pairs = (one.partition("=") for one in url.partition("?")[2].split("&"))
    secrets = [value or key for key, _, value in pairs if key not in _PUBLIC]
    secrets += [
        part for link in links(url) for user in _USER.findall(link) for part in re.split("[:/@]", user)
    ]
    text = without_secrets(text.replace(url, shown(url)))
    forms = {form for one in secrets for form in (one, unquote(one), unquote_plus(one))}
    for form in sorted(forms, key=len, reverse=True):
        text = text.replace(form, "***") if len(form) >= _SECRET_CHARACTERS_MIN else text
    return text
