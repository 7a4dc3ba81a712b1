"""The dashboard's page in Chromium, on a real cluster."""

import re

import cluster_tasks as tasks
import job_tasks
import pytest
from benchmarks.browser import chromium
from kit.cluster import eventually
from kit.dashboard import Dashboard, print_and_fail, print_and_wait, token_file
from kit.monitor import metric
from kit.needs import require
from kit.web_proxies import jupyter, nginx
from playwright.sync_api import expect

MARKUP = "<script>alert('a')</script>\"><img src=x>&lt;"
LINES = f"{MARKUP}\r\n\ndata: {{}}\n\nend"

expect.set_options(timeout=60_000)


@pytest.fixture(scope="module")
def browser():
    require("chromium")
    with chromium() as started:
        yield started


@pytest.fixture
def page(browser):
    with browser.new_context(viewport={"width": 1200, "height": 700}) as context:
        context.set_default_timeout(60_000)
        page, problems = context.new_page(), []
        page.on("pageerror", lambda error: problems.append(error.stack))
        page.on("console", lambda message: "Policy" in message.text and problems.append(message.text))
        yield page
        assert not problems


def button(page, name):
    return page.get_by_role("button", name=name, exact=True)


def visit(page, name):
    page.evaluate("name => { location.hash = name }", name)
    page.wait_for_selector(f"nav [aria-current][href='#{name.partition('?')[0]}']")
    page.wait_for_selector(".panel > :not(:empty)")
    return page.locator(".panel")


def test_a_failure_is_two_clicks_away_and_all_text_stays_text(cluster, page):
    dashboard = Dashboard.start(cluster, "--name", MARKUP)
    cluster.worker("--label", "rack=<b>'\"", name="<img src=x>")
    client = cluster.client()
    client.queue(MARKUP).put(1).result(60)
    client.options(name=MARKUP).submit(print_and_fail, LINES).exception(60)

    page.goto(dashboard.read_only_url)
    page.locator(".tile", has_text="Failed").click()
    expect(page.locator("h1")).to_have_text("Tasks")
    page.get_by_role("link", name=MARKUP).click()
    expect(page.locator("pre")).to_have_count(3)
    assert all(LINES in text for text in page.locator("pre").all_text_contents())
    assert "token" not in page.url
    page.get_by_role("link", name="<img src=x>").first.click()
    expect(page.locator(".panel")).to_contain_text("rack=<b>'\"")
    expect(page.locator(".panel")).to_contain_text("Peak memory")
    expect(button(page, "Drain")).to_have_count(0)

    page.set_viewport_size({"width": 375, "height": 700})
    names = [link.get_attribute("href")[1:] + "?range=3600" for link in page.locator("nav a").all()]
    for name in ["metrics?id=isthmus_task_run_seconds", *names]:
        panel = visit(page, name)
        if name.startswith(("overview", "stream", "functions", "tasks", "queues", "metrics")):
            expect(panel).to_contain_text(MARKUP)
        assert not re.search(r"undefined|NaN|\[object", panel.text_content()), name
        assert page.locator("body script, main img").count() == 0, name
        assert page.evaluate("document.documentElement.scrollWidth") <= 375, name


@pytest.mark.long
def test_an_operator_follows_a_task_from_the_stream_and_steps_in(cluster, page, tmp_path):
    dashboard = Dashboard.start(cluster)
    worker = cluster.worker()
    future = cluster.client().submit(print_and_wait, "half way", str(tmp_path / "gate"))
    page.goto(f"{dashboard.url}#stream")
    expect(page.locator(".legend")).to_contain_text("print_and_wait")
    box = page.locator("canvas").bounding_box()
    end = {"x": box["width"] - 2, "y": 10}
    page.locator("canvas").drag_to(
        page.locator("canvas"), source_position={"x": 500, "y": 10}, target_position=end
    )
    button(page, "Resume").click()
    assert int(page.url.partition("range=")[2].partition("&")[0]) < 60
    page.locator("canvas").hover(position=end)
    expect(page.get_by_role("tooltip")).to_contain_text("running for")
    page.locator("canvas").click(position=end)
    expect(page.locator(".facts")).to_contain_text(str(future.task_id))
    expect(page.locator("pre")).to_contain_text(["in print_and_wait", "half way"])
    button(page, "Cancel").click()
    button(page, "Cancel task").click()
    expect(page.locator(".story")).to_contain_text("cancelled")
    eventually(future.done, "the client is told")

    visit(page, "alerts")
    for name in ["Silence", "1 hour", "Unsilence", "End silence"]:
        button(page, name).first.click()
    expect(button(page, "Unsilence")).to_have_count(0)

    visit(page, "workers")
    cluster.expected_dead.add("worker")
    button(page, "Drain").click()
    button(page, "Drain worker").click()
    expect(page.locator(".panel")).to_contain_text("No workers")
    assert worker.wait(60) == 0


def test_an_operator_finds_a_failed_job_and_runs_it_again(cluster, page, tmp_path):
    dashboard = Dashboard.start(cluster)
    cluster.worker()
    client = cluster.client()
    job = client.enqueue(job_tasks.invoice, tmp_path, MARKUP)
    client.enqueue(abs, 1, delay=3600)
    schedule = client.schedule(MARKUP, 3600, abs, 1)
    eventually(lambda: job.status().ended, "it fails")
    page.goto(f"{dashboard.url}#jobs")
    expect(page.locator(".badge", has_text="scheduled")).to_have_count(1)
    page.get_by_role("link", name="job_tasks:invoice").click()
    expect(page.locator(".story")).to_contain_text(f"order {MARKUP} has no database")
    expect(page.locator("pre")).to_contain_text(["in invoice", "attempt 1"])
    assert str(tmp_path) not in page.content()
    assert page.locator("body script, main img").count() == 0

    (tmp_path / "database").touch()
    visit(page, "jobs")
    for name in ["Retry failed", "Retry them"]:
        button(page, name).click()
    expect(page.locator(".badge", has_text="succeeded")).to_have_count(1)
    assert job.result(60) == 2

    expect(visit(page, "schedules")).to_contain_text(MARKUP)
    for name in ["Pause", "Pause it", "Run now", "Run it"]:
        button(page, name).click()
    eventually(lambda: schedule.status().runs == 1 and schedule.status().paused, "it has run")
    eventually(
        lambda: metric(cluster, "isthmus_jobs", function="builtins:abs", state="scheduled") == 1, "counted"
    )


def test_the_page_of_a_job_has_its_steps(cluster, page, tmp_path):
    dashboard = Dashboard.start(cluster)
    cluster.worker()
    job = cluster.client().enqueue(job_tasks.order_with_steps, tmp_path, MARKUP)
    eventually(lambda: job.status().ended, "it fails")
    first = job.details().steps[0].id
    page.goto(f"{dashboard.url}#job?id={job.id}")
    rows = page.locator(".card", has_text="Steps: 3").locator("tbody tr")
    expect(rows.locator("[data-title=Step]")).to_have_text(["count", "pause", "invoice"])
    expect(rows.last).to_contain_text(f"order {MARKUP} has no database")
    assert page.locator("body script, main img").count() == 0
    (tmp_path / "database").touch()
    for name in ["Retry", "Run all steps again"]:
        button(page, name).click()
    expect(rows.locator(".badge")).to_have_text(["succeeded"] * 3)
    assert job.details().steps[0].id != first


@pytest.mark.long
def test_a_bulk_action_takes_the_jobs_that_its_dialog_has_counted(cluster, page):
    dashboard = Dashboard.start(cluster)
    cluster.worker()
    client = cluster.client()

    def failed(error, key, **options):
        job = client.enqueue(print_and_fail, error, key=key, **options)
        eventually(lambda: job.status().ended, "it fails")
        return job

    def attempts(*jobs):
        eventually(lambda: all(job.status().ended for job in jobs), "they end")
        return [job.status().attempt for job in jobs]

    outage = [failed(f"HTTP 503 for order {number}", f"order-{number}") for number in range(3)]
    charge = failed("HTTP 503 for order 3", "order-3", idempotent=False)
    declined = failed("HTTP 402 for order 4", MARKUP)
    page.goto(dashboard.url)
    page.locator(".tile", has_text="jobs").get_by_text("5 failed").click()
    groups = page.locator(".card", has_text="Failed jobs by error").locator("tbody tr")
    rows = page.locator(".card", has_text="Latest jobs").locator("tbody tr")
    expect(groups.locator("td:first-child")).to_have_text(["4 jobs", "1 job"])
    for text, job in [(MARKUP, declined), (charge.id, charge), ("order-1", outage[1])]:
        page.get_by_role("searchbox").fill(text)
        expect(rows.locator("code")).to_have_text([job.id])
        expect(rows.locator("[data-title=Key]")).to_have_text([job.status().key])

    page.get_by_role("searchbox").fill("503")
    expect(rows).to_have_count(4)
    button(page, "Retry failed").click()
    dialog = page.get_by_role("dialog")
    expect(dialog).to_contain_text("Retry 4 failed jobs")
    expect(dialog).to_contain_text("Not idempotent: 1 job")
    late = failed("HTTP 503 for order 5", "order-5")
    button(page, "Retry the other 3").click()
    expect(dialog).to_be_hidden()
    assert attempts(*outage, charge, declined, late) == [2, 2, 2, 1, 1, 1]

    visit(page, "jobs?state=failed")
    groups.get_by_role("link", name="5 jobs").click()
    expect(rows).to_have_count(5)
    for name in ["Retry all", "Retry all 5"]:
        button(page, name).click()
    expect(dialog).to_be_hidden()
    assert attempts(*outage, charge, declined, late) == [3, 3, 3, 2, 1, 2]

    button(page, "Delete all").click()
    expect(dialog).to_contain_text("Delete 5 failed jobs")
    late.delete()
    button(page, "Delete them").click()
    expect(dialog).to_contain_text("Changed 4 jobs, not 5")
    assert [status.id for status in client.jobs()] == [declined.id]


def test_an_operator_ends_a_delay_and_a_backoff(cluster, page, tmp_path):
    dashboard = Dashboard.start(cluster)
    cluster.worker()
    client = cluster.client()
    delayed = client.enqueue(abs, -1, delay=7200)
    patient = client.enqueue(job_tasks.invoice, tmp_path, 7, retries=1, backoff=3600)
    page.goto(f"{dashboard.url}#jobs")
    row = page.locator("tr", has_text=patient.id)
    expect(row).to_contain_text("has no database")
    expect(row.locator(".badge")).to_have_text("retryable")
    expect(row.locator("[data-title^=Due]")).to_contain_text(re.compile(r"in \d+ (min|h)"))
    (tmp_path / "database").touch()
    button(row, "Run now").click()
    button(page, "Run job now").click()
    assert patient.result(60) == 2
    for name in ["Scheduled", "Run all now", "Run them now"]:
        button(page, name).click()
    assert delayed.result(60) == 1


def test_a_chart_says_that_it_lacks_series(cluster, page):
    dashboard = Dashboard.start(cluster)
    client = cluster.client()
    for number in range(40):
        client.queue(f"queue-{number}").put(1)
    page.goto(f"{dashboard.url}#queues")
    expect(page.get_by_role("status")).to_contain_text("no room for all series of isthmus_queue_messages")


def test_updates_leave_the_keyboard_and_the_selection_alone(cluster, page):
    dashboard = Dashboard.start(cluster)
    cluster.worker()
    client = cluster.client()
    first = client.submit(int, "a needle")
    client.submit(tasks.double, None)
    page.goto(f"{dashboard.url}#tasks?which=failed")
    rows = page.locator("tbody tr")
    expect(rows).to_have_count(2)
    page.keyboard.type("/a needle")
    expect(rows).to_have_count(1)
    expect(page.get_by_role("searchbox")).to_be_focused()
    for _ in range(6):
        page.keyboard.press("Tab")
    rows.locator("a").first.evaluate("link => getSelection().selectAllChildren(link)")
    client.submit(float, "a needle again")
    expect(rows).to_have_count(2)
    assert page.evaluate("String(getSelection())") == "int"
    page.keyboard.press("Enter")
    expect(page.locator(".facts")).to_contain_text(str(first.task_id))

    # A browser without a window never hides a page.
    hide = """value => {
        Object.defineProperty(document, "hidden", { value, configurable: true });
        document.dispatchEvent(new Event("visibilitychange"));
    }"""
    with page.expect_event("requestfailed", lambda request: "story" in request.url):
        page.evaluate(hide, True)
    with page.expect_request(re.compile("story")):
        page.evaluate(hide, False)


@pytest.mark.timing
def test_signing_in_to_a_standby_and_losing_it(redis, cluster, page, tmp_path):
    arguments = ["--state", redis, "--dashboard-tokens", token_file(tmp_path / "tokens", "t" * 40)]
    leader = Dashboard.start(cluster, *arguments)
    eventually(lambda: leader.status("/readyz") == 200, "it leads")
    standby = Dashboard.start(cluster, *arguments, name="standby")
    page.goto(standby.url)
    for token, answer in [("wrong", "not valid"), ("t" * 40, "is a standby")]:
        page.get_by_label("Token").fill(token)
        page.keyboard.press("Enter")
        expect(page.locator("body")).to_contain_text(answer)
    assert (standby.status("/readyz"), standby.status("/healthz")) == (503, 200)
    button(page, "Switch theme").click()
    expect(page.locator("html")).to_have_css("color-scheme", "dark")
    cluster.kill("standby")
    expect(page.get_by_role("status")).to_contain_text("connection is lost")
    Dashboard.start(cluster, *arguments, name="again", port=standby.port)
    expect(page.get_by_role("status")).to_contain_text("is a standby")


def silence_and_end_it(page):
    """That takes actions, and events that show their effect."""
    visit(page, "alerts")
    for name in ["Silence", "1 hour", "Unsilence", "End silence"]:
        button(page, name).first.click()
    expect(button(page, "Unsilence")).to_have_count(0)


@pytest.mark.long
def test_two_clusters_behind_one_nginx_with_a_password(cluster, page, tmp_path):
    first, second = (Dashboard.start(cluster, "--name", name, name=name) for name in ("first", "second"))
    (tmp_path / "users").write_text("ada:{PLAIN}secret\n")
    locations = f"""
        auth_basic clusters; auth_basic_user_file users;
        location /first/ {{ proxy_pass http://127.0.0.1:{first.port}/; proxy_set_header Host $host; }}
        location /second/ {{ proxy_pass http://127.0.0.1:{second.port}/; }}
    """
    with nginx(tmp_path, locations) as proxy:
        page.goto(f"http://ada:secret@{proxy}/first/?token={first.token}")
        silence_and_end_it(page)
        assert "token" not in page.url
        # The browser has to remember the password, also after a wrong token.
        page.goto(f"http://{proxy}/second")
        for token, answer in [(first.token, "not valid"), (second.token, "Busy slots")]:
            page.get_by_label("Token").fill(token)
            page.keyboard.press("Enter")
            expect(page.locator("body")).to_contain_text(answer)
        page.goto(f"http://{proxy}/first/")
        expect(page).to_have_title("Overview · first · Isthmus")


@pytest.mark.parametrize("stays", [False, pytest.param(True, marks=pytest.mark.long)])
def test_behind_jupyter(cluster, page, tmp_path, stays):
    dashboard = Dashboard.start(cluster)
    with jupyter(tmp_path, "/user/ada/", "secret") as proxy:
        page.goto(f"http://{proxy}/user/ada/api/me?token=secret")
        page.goto(f"http://{proxy}/user/ada/proxy/{dashboard.port}/?token={dashboard.token}")
        silence_and_end_it(page)
        if stays:
            # The proxy never hangs up, so the server has to. The page goes on.
            page.wait_for_event("request", lambda request: "events" in request.url)
            assert "connection is lost" not in page.get_by_role("status").text_content()
            silence_and_end_it(page)


@pytest.mark.long
def test_a_lost_worker_stays_with_its_curves(cluster, page):
    dashboard = Dashboard.start(cluster)
    cluster.worker(name="unlucky")
    page.goto(f"{dashboard.url}#workers")
    expect(page.locator(".legend").first).to_contain_text("unlucky")
    cluster.kill("unlucky")
    page.locator("tr", has_text="lost").get_by_role("link", name="unlucky").click()
    expect(page.get_by_role("searchbox")).to_have_count(0)
    expect(page.locator(".legend").first).to_contain_text("unlucky")
    assert not re.search("false|undefined|No such", page.locator(".panel").text_content())
