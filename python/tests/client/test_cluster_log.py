"""What a client reads in the log of its embedded cluster."""

import json
import logging
import threading

from client_support import eventually

from isthmus import Client
from isthmus._client import cluster_log, embedded, hosted


def line(message, level="warning", logger="autoscaler", **fields):
    event = {"time": "12:00Z", "level": level, "logger": logger, "message": message, **fields}
    return json.dumps(event) + "\n"


def test_the_log_of_a_real_cluster_has_events_and_is_quoted_as_text(monkeypatch):
    monkeypatch.setenv("ISTHMUS_LOG", "info")
    others = set(embedded._running_clusters)
    with Client(slots=1):
        (cluster,) = set(embedded._running_clusters) - others
        events = list(cluster_log.events(cluster_log.last_lines(cluster.log)))
        assert f"\n{events[-1].time} info {events[-1].logger}: {events[-1].message}" in cluster.quoted_log()
        assert '"level"' not in cluster.quoted_log()


def test_plain_lines_are_quoted_as_they_are_and_events_on_one_line(tmp_path):
    plain = ['{"time": "of a task"}\n', '{"time": cut\n', "isthmus: it has ended\n"]
    event = line("failure", pool="ray", why='no "GPU"\n\x1b[2J', node="")
    (tmp_path / "log").write_text(event * 100 + "".join(plain))
    *_, last, first, second, third = cluster_log.tail(tmp_path / "log").split("\n")
    assert last == r'12:00Z warning autoscaler: failure pool=ray why="no \"GPU\"\n\u001b[2J" node=""'
    assert [first, second, third] == [text.strip() for text in plain]


def test_each_new_reason_for_a_missing_node_is_repeated(tmp_path, caplog):
    # A reason of one word has no quotes in the text format.
    lines = [line("failure", why="it ended")] * 2 + [line("start", "info", why="tasks wait"), "plain\n"]
    (tmp_path / "log").write_text("".join([*lines, line("engine", why="unreachable")]))
    stopped = threading.Event()
    thread = threading.Thread(target=hosted.repeat_warnings, args=(tmp_path / "log", stopped))
    with caplog.at_level(logging.WARNING, "isthmus"):
        thread.start()
        try:
            eventually(lambda: "unreachable" in caplog.text, "the client warns")
        finally:
            stopped.set()
            thread.join()
    assert caplog.messages == [f"workers on the engine: {why}" for why in ("a node ended", "unreachable")]
