"""The site that `make docs` has built works in a browser, and loads nothing from another host."""

from __future__ import annotations

import functools
import json
import re
import threading
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

import pytest
from benchmarks.browser import chromium
from kit.cluster import ROOT
from playwright.sync_api import expect

pytestmark = pytest.mark.needs("site")

SITE = ROOT / ".build/site"
ELSEWHERE = re.compile(r"\s*(https?:)?//")
#: A browser is slow on a busy machine.
PATIENCE_MS = 120_000


def test_no_page_or_style_names_a_file_on_another_host():
    pages = [page.read_text() for page in SITE.rglob("*.html") if SITE / "swift" not in page.parents]
    # A link is not loaded until the reader follows it.
    tags = "".join({tag for page in pages for tag in re.findall(r"<(?!a )\w+ [^>]*>", page)})
    addresses = re.findall(r""" (?:src|srcset|href|data)=["']?([^"' >]*)""", tags)
    for style in SITE.rglob("*.css"):
        addresses += re.findall(r"""(?:url\(|@import )["']?([^"')]*)""", style.read_text())
    assert "images/logo.svg" in addresses
    assert not [address for address in addresses if ELSEWHERE.match(address)]
    # For these, the theme's script would fetch Mermaid, and facts about a repository.
    assert not [page for page in pages if 'class="mermaid"' in page or 'data-md-component="source"' in page]


@pytest.fixture
def address():
    handler = functools.partial(SimpleHTTPRequestHandler, directory=SITE)
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever).start()
        yield f"http://127.0.0.1:{server.server_port}/"
        server.shutdown()


@pytest.mark.needs("chromium")
def test_tabs_diagrams_and_search_work_with_the_sites_own_files(address):
    with chromium() as browser, browser.new_context() as context:
        context.set_default_timeout(PATIENCE_MS)
        page, requests, errors = context.new_page(), [], []
        context.on("request", lambda request: requests.append(request.url))
        page.on("pageerror", lambda error: errors.append(error.stack))
        # The browser would index the whole manual for each page, which takes seconds.
        index = json.loads((SITE / "search/search_index.json").read_text())
        index["docs"] = [entry for entry in index["docs"] if entry["location"].startswith("concepts/fail")]
        context.route(f"{address}search/search_index.json", lambda route: route.fulfill(json=index))

        page.goto(f"{address}quickstart.html")
        page.locator(".tabbed-labels").get_by_text("Swift").first.click()
        expect(page.locator("pre", has_text="builtins:len")).to_be_visible(timeout=PATIENCE_MS)
        expect(page.locator("pre", has_text="def square")).to_be_hidden()

        page.goto(f"{address}internals/task-lifecycle.html")
        expect(page.locator(".diagram text", has_text="settled")).to_be_visible()
        page.get_by_placeholder("Search").press_sequentially("retry_on")
        page.wait_for_selector(".md-search-result__link[href*='concepts/failures.html']")
    assert not errors
    assert not [url for url in requests if not url.startswith(address)]
