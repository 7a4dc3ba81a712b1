"""The page of a map in Chromium: served, exported, and in a notebook."""

import re

import networkx as nx
import numpy as np
import pyarrow as pa
import pytest
from benchmarks.browser import chromium
from client_support import eventually
from IPython.core.formatters import DisplayFormatter
from kit.needs import require
from map_support import data, futures, occupied, parsed, place, recorded
from playwright.sync_api import expect

import isthmus
from isthmus import viz
from isthmus.graph import from_networkx

MARKUP = "<img src=x onerror=alert(1)>&lt;\"'"
WIDTH, HEIGHT = 800, 600
#: Far from the others.
LONE = 6.0, 6.0

expect.set_options(timeout=60_000)


@pytest.fixture(scope="module")
def browser():
    require("chromium")
    with chromium() as started:
        yield started


@pytest.fixture
def page(browser):
    with browser.new_context(viewport={"width": WIDTH, "height": HEIGHT}) as context:
        context.set_default_timeout(60_000)
        page, problems = context.new_page(), []
        page.on("pageerror", lambda error: problems.append(error.stack))
        page.on("console", lambda message: "Policy" in message.text and problems.append(message.text))
        yield page
        assert not problems


def cloud(client=None):
    x, y = np.random.default_rng(1).normal(size=(2, 5000))
    x[0], y[0] = LONE
    names = [MARKUP, *map(str, range(1, len(x)))]
    kinds = [MARKUP, *["other"] * (len(x) - 1)]
    table = pa.table({"x": x, "y": y, "name": names, "kind": kinds, MARKUP: 2**62 + 1 + np.arange(len(x))})
    return viz.points(table, "x", "y", by="kind", ids="name", client=client)


def view(axes, level, point):
    return "#{}/{}/{}".format(level, *place(axes, *point))


def loaded(page, level):
    expect(page.locator(f".leaflet-tile-loaded[src^='tiles/{level}/']").first).to_be_attached()
    expect(page.locator("#busy")).to_be_hidden()
    expect(page.locator("#problem")).to_be_hidden()


def explore(page, url, axes):
    page.goto(url)
    loaded(page, 1)
    expect(page.locator("h1")).to_have_text(MARKUP)
    expect(page.locator("#size")).to_have_text("5,000 points")
    expect(page.locator("#legend li")).to_have_text([MARKUP, "other"])
    expect(page.locator(".label")).to_have_count(0)

    page.goto(url + view(axes, 3, LONE))
    loaded(page, 3)
    expect(page.locator(".label")).to_have_text([MARKUP])
    expect(page.locator("#place")).to_have_text("x6y6level3")
    page.mouse.click(WIDTH / 2 - 2, HEIGHT / 2 + 2)
    expect(page.locator(".row h2")).to_have_text(MARKUP)
    expect(page.locator(".row dt")).to_have_text(["x", "y", "name", "kind", MARKUP])
    expect(page.locator(".row dd")).to_have_text(["6.0", "6.0", MARKUP, MARKUP, str(2**62 + 1)])
    assert page.locator("img[src=x]").count() == 0

    page.get_by_role("button", name="Zoom in").click()
    expect(page).to_have_url(re.compile("#4/"))
    page.get_by_role("button", name="Show all").click()
    expect(page.locator(".label")).to_have_count(0)


def test_a_served_map_shows_ids_and_rows_as_text_and_says_when_it_has_ended(page, cluster):
    with cloud(cluster).serve(title=MARKUP) as served:
        explore(page, served.url, data(served, "scene")["axes"])
    page.goto(served.url + "#9/0.4/0.6")
    expect(page.get_by_role("alert")).to_contain_text("has ended")


def test_an_export_works_as_files_after_its_cluster_has_ended(page, tmp_path):
    with isthmus.Client(slots=1) as client:
        scene = cloud(client)
        path, served = scene.export(tmp_path, levels=4, title=MARKUP), scene.serve()
    failed = []
    page.on("requestfailed", lambda request: "ABORTED" in request.failure or failed.append(request.url))
    explore(page, path.as_uri(), parsed((tmp_path / "scene.js").read_bytes())["axes"])
    assert not failed
    with served:
        page.goto(served.url)
        expect(page.get_by_role("alert")).to_contain_text("the client of this scene has ended")


@pytest.mark.parametrize("away", ["#3/0.5/0.5", "#5/0.4/0.6"], ids=["zoom", "pan"])
def test_tiles_that_leave_the_view_are_cancelled(page, cluster, monkeypatch, tmp_path, away):
    with cloud(cluster).serve() as served:
        tasks = recorded(monkeypatch)
        with occupied(cluster, tmp_path):
            page.goto(served.url + "#5/0.3/0.7", wait_until="domcontentloaded")
            first = eventually(lambda: futures(tasks, "tile"), "tiles are submitted")
            page.evaluate("away => { location.hash = away }", away)
            eventually(lambda: all(future.cancelled() for future in first), "they are cancelled")
        loaded(page, away[1])


def test_a_graph_in_a_notebook_is_a_map_with_the_ids_of_its_nodes(page, cluster, tmp_path):
    graph = from_networkx(nx.florentine_families_graph(), client=cluster)
    with viz.graph(graph).serve(title='"><b>') as served:
        shown, _ = DisplayFormatter().format(served)
        notebook = tmp_path / "notebook.html"
        notebook.write_text(shown["text/html"])
        page.goto(notebook.as_uri())
        frame = page.frame_locator("iframe")
        expect(frame.locator("#size")).to_contain_text("15 ")
        frame.locator(".label").first.wait_for()
        name = frame.locator(".label").first.text_content()
        assert name in nx.florentine_families_graph()
        frame.locator(".label").first.click()
        expect(frame.locator(".row h2")).to_have_text(name)
        assert page.locator("b").count() == 0


def test_the_place_has_dates_in_their_zone_and_durations(page):
    hours = np.array([0, 12, 24], "timedelta64[h]").astype("timedelta64[s]")
    table = {"x": pa.array(hours + np.datetime64("2024-01-01"), pa.timestamp("s", "Asia/Tokyo")), "y": hours}
    with viz.points(table).serve() as served:
        page.goto(served.url + "#1/0.5/0.5")
        expect(page.locator("#place")).to_have_text("x2024-01-01 21:00y12.00 hlevel1")
