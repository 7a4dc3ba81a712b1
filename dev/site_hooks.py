"""MkDocs hooks for `make docs`: they draw Mermaid diagrams, and add the Swift reference if it was built."""

from __future__ import annotations

import html
import re
import shutil
import sys
from pathlib import Path
from typing import TYPE_CHECKING

from mkdocs.utils import get_relative_url

if TYPE_CHECKING:
    from mkdocs.config.defaults import MkDocsConfig
    from mkdocs.structure.pages import Page

DOCC = Path(__file__).resolve().parents[1] / ".build/Isthmus.doccarchive"
DOCC_LINK = '<p><a href="../swift/documentation/isthmusembedded/"><b>Open the Swift API reference</b></a></p>'
DIAGRAM = re.compile(r"^```mermaid\n(.*?)^```$", re.MULTILINE | re.DOTALL)
SCRIPT = "mermaid.min.js"


def on_page_markdown(markdown: str, *, page: Page, **_: object) -> str:
    """The script has megabytes, so only the pages with a diagram load it."""
    markdown, count = DIAGRAM.subn(lambda at: f'<div class="mermaid">{html.escape(at[1])}</div>', markdown)
    if count:
        markdown += f'\n\n<script src="{get_relative_url(SCRIPT, page.url)}"></script>\n'
    return markdown.replace("<!-- link to DocC -->", DOCC_LINK) if DOCC.exists() else markdown


def on_post_build(*, config: MkDocsConfig) -> None:
    """The site has its own copy of everything, so that it loads nothing from another host."""
    site = Path(config.site_dir)
    # `dev/setup.sh --docs` installs it.
    shutil.copy(Path(sys.prefix, "mermaid/artoo_mermaid/assets", SCRIPT), site)
    if DOCC.exists():
        shutil.copytree(DOCC, site / "swift", dirs_exist_ok=True)
