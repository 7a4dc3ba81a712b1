"""What a notebook shows: a URL as a link, and facts as a table."""

from __future__ import annotations

from collections.abc import Mapping


class Hyperlink(str):
    """Everywhere else it is an ordinary string."""

    __slots__ = ()

    def _repr_html_(self) -> str | None:
        return as_html(self) if self else None


def as_html(value: object) -> str:
    """The value as text, or as a link if it is a `Hyperlink`."""
    import html

    text = html.escape(str(value))
    return f"<a href='{text}' target='_blank'>{text}</a>" if isinstance(value, Hyperlink) else text


def html_table(title: str, facts: Mapping[str, object]) -> str:
    """Format names and values as a table for a notebook."""
    rows = "".join(
        f"<tr><th style='text-align:left'>{as_html(name)}</th>"
        f"<td style='text-align:left'>{as_html(value)}</td></tr>"
        for name, value in facts.items()
    )
    return f"<b>{as_html(title)}</b><table>{rows}</table>"
