"""MkDocs hooks for `make docs`: they rank pages for the search, and add the Swift reference if built."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from mkdocs.config.defaults import MkDocsConfig
    from mkdocs.structure.pages import Page

DOCC = Path(__file__).resolve().parents[1] / ".build/Isthmus.doccarchive"
DOCC_LINK = '<p><a href="../swift/documentation/isthmusembedded/"><b>Open the Swift API reference</b></a></p>'
#: Most who search are users, so these pages count less than the guides and the reference.
BACKGROUND, BACKGROUND_BOOST = "internals/", 0.2


def on_page_markdown(markdown: str, *, page: Page, **_: object) -> str:
    if page.file.src_uri.startswith(BACKGROUND):
        page.meta["search"] = {"boost": BACKGROUND_BOOST}
    return markdown.replace("<!-- link to DocC -->", DOCC_LINK) if DOCC.exists() else markdown


def on_post_build(*, config: MkDocsConfig) -> None:
    """The site has its own copy of everything, so that it loads nothing from another host."""
    if DOCC.exists():
        shutil.copytree(DOCC, Path(config.site_dir) / "swift", dirs_exist_ok=True)
