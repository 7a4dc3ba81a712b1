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
from isthmus.viz._tiles import limits

MARKUP = "<img src=x onerror=alert(1)>&lt;\"'"
WIDTH, HEIGHT = 800, 600
#: Far from the others.
LONE = 6.0, 6.0

expect.set_options(timeout=60_000)


@pytest.fixture(scope="module")
def window():
    """A new window costs Chromium far more than a new tab."""
    require("chromium")
    with chromium() as browser, browser.new_context(viewport={"width": WIDTH, "height": HEIGHT}) as context:
        context.set_default_timeout(60_000)
        # The window would close with its last tab.
        context.new_page()
        yield context


@pytest.fixture
def page(window):
    with window.new_page() as page:
        problems = []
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
    return viz.points(table, "x", "y", by="kind", ids="name", details=table.column_names, client=client)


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

    page.get_by_role("combobox").fill(MARKUP[3:].upper())
    expect(page.get_by_role("option")).to_have_text([MARKUP])
    assert page.locator("img[src=x]").count() == 0


def test_a_served_map_shows_ids_and_rows_as_text_and_says_when_it_has_ended(page, cluster):
    with cloud(cluster).serve(title=MARKUP) as served:
        explore(page, served.url, data(served, "scene")["axes"])
    page.goto(served.url + "#9/0.4/0.6")
    expect(page.get_by_role("alert")).to_contain_text("has ended")


@pytest.mark.long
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


@pytest.fixture
def towns(cluster):
    """A crowded graph. The hub has the most edges, and Zürich the most people."""
    graph = nx.star_graph(["hub", "Zürich", *(f"n{at}" for at in range(3000)), "an1"])
    places = dict(zip(graph, np.random.default_rng(1).random((len(graph), 2)), strict=True))
    people = {"Zürich": 400, "an1": 90, "n17": 80, "n123": 70}
    return from_networkx(graph, client=cluster), {**places, "Zürich": (0.5, 0.5)}, people


@pytest.mark.parametrize("exported", [False, True])
@pytest.mark.long_cases("True")
def test_the_largest_nodes_are_labelled_first_and_any_is_found(page, towns, tmp_path, exported):
    graph, places, people = towns
    scene = viz.graph(graph, places, size=people, edge_opacity=0)
    with scene.serve() as served:
        page.goto(scene.export(tmp_path, levels=2).as_uri() if exported else served.url)
        expect(page.locator(".label:nth-child(-n+5)")).to_have_text([*people, "hub"])
        expect(page.locator(".discs div")).to_have_text(["400", "100"])
        field = page.get_by_role("combobox")
        field.fill("N1")
        expect(page.locator("#found li:nth-child(-n+3)")).to_have_text(["n1", "n17", "n123"])
        field.press("ArrowDown")
        field.press("Enter")
        expect(page.locator(".row dd")).to_have_text(["n17", "80"])
        field.fill("n.*")
        expect(page.get_by_role("status")).to_have_text("No id contains this.")
        field.fill(" ZÜR")
        page.get_by_role("option").click()
        expect(page.locator(".row dd")).to_have_text(["Zürich", "400"])
        centre = [float(at) for at in page.url.split("/")[-2:]]
        assert centre == pytest.approx(place(data(served, "scene")["axes"], 0.5, 0.5), abs=0.003)


def test_an_export_says_what_it_cannot_search_or_show(page, towns, tmp_path, monkeypatch):
    monkeypatch.setattr(limits, "EXPORTED_IDS_MAX", 2000)
    scene = viz.graph(*towns[:2], edge_opacity=0)
    page.goto(scene.export(tmp_path, levels=1).as_uri())
    expect(page.locator(".label").first).to_have_text("hub")
    page.get_by_role("combobox").fill("n500")
    expect(page.get_by_role("status")).to_have_text("This export can search only 2,000 ids.")
    page.get_by_role("option").click()
    expect(page.locator(".row")).to_contain_text("n500Its row needs an export with more levels")
    page.goto(scene.export(tmp_path, levels=1, rows=False).as_uri())
    loaded(page, 0)
    expect(page.get_by_role("search")).to_be_hidden()
    assert not (tmp_path / "marks").exists()


def test_a_double_click_zooms_also_on_a_label_and_on_the_row_that_it_has_opened(page):
    with cloud().serve() as served:
        page.goto(served.url + view(data(served, "scene")["axes"], 3, LONE))
        page.locator(".label").dblclick()
        expect(page).to_have_url(re.compile("#4/"))
        expect(page.locator(".row")).to_have_count(0)
        # The second click is in time, however slow this machine is.
        page.evaluate("atlas.Marks.doubleClick.longest = 1e6")
        page.locator(".label").click()
        row = page.locator(".row").bounding_box()
        # The row may still be sliding into view, with its corner under the search field.
        page.mouse.move(row["x"] + row["width"] / 2, row["y"] + row["height"] / 2)
        page.mouse.down(click_count=2)
        page.mouse.up(click_count=2)
        expect(page).to_have_url(re.compile("#5/"))
        expect(page.locator(".row")).to_have_count(0)


def test_the_place_has_dates_in_their_zone_and_durations(page):
    hours = np.array([0, 12, 24], "timedelta64[h]").astype("timedelta64[s]")
    table = {"x": pa.array(hours + np.datetime64("2024-01-01"), pa.timestamp("s", "Asia/Tokyo")), "y": hours}
    with viz.points(table).serve() as served:
        page.goto(served.url + "#1/0.5/0.5")
        expect(page.locator("#place")).to_have_text("x2024-01-01 21:00y12.00 hlevel1")
