"""A URL that a notebook shows as a link."""

from __future__ import annotations

import html


class Hyperlink(str):
    """Everywhere else it is an ordinary string."""

    __slots__ = ()

    def _repr_html_(self) -> str | None:
        return as_html(self) if self else None


def as_html(value: object) -> str:
    """The value as text, or as a link if it is a `Hyperlink`."""
    text = html.escape(str(value))
    return f"<a href='{text}' target='_blank'>{text}</a>" if isinstance(value, Hyperlink) else text
