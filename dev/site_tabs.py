"""An MkDocs hook that shows the same example in Python and in Swift as two tabs.

The theme's own syntax for tabs is indented, so a forge would show it as one block of code. A page has this
instead, of which a forge hides the comments:

    <!-- tabs: begin -->

    In Swift:

    ...

    In Python:

    ...

    <!-- tabs: end -->
"""

from __future__ import annotations

import re
import textwrap

GROUP = re.compile(r"^<!-- tabs: begin -->\n(.*?)^<!-- tabs: end -->$", re.MULTILINE | re.DOTALL)
LABEL = re.compile(r"^In (Python|Swift):$", re.MULTILINE)
FORM = 'Between <!-- tabs: begin --> and <!-- tabs: end -->, write "In Swift:" and "In Python:" once each.'


def on_page_markdown(markdown: str, **_: object) -> str:
    """Raises `ValueError` if a group has another form. MkDocs adds the name of the page."""
    markdown = GROUP.sub(_tabs, markdown)
    if "<!-- tabs" in markdown:
        raise ValueError(f"A mark of tabs lacks its partner. {FORM}")
    return markdown


def _tabs(group: re.Match[str]) -> str:
    before, *rest = LABEL.split(group[1])
    labels, texts = rest[::2], rest[1::2]
    if before.strip() or sorted(labels) != ["Python", "Swift"]:
        raise ValueError(FORM)
    tabs = zip(labels, texts, strict=True)
    return "".join(f'=== "{label}"{textwrap.indent(text, "    ")}' for label, text in tabs)
