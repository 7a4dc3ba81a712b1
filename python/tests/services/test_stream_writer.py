"""When the writer of a stream gathers items."""

from isthmus._services.streams import limits, writer


def test_items_are_gathered_although_sending_is_slow(monkeypatch):
    clock, sizes = [1.0], []

    def flush(self):
        sizes.append(len(self._gathered))
        self._gathered.clear()
        clock[0] += 2 * limits.GATHER_ITEMS_SECONDS

    monkeypatch.setattr(writer, "_monotonic", lambda: clock[0])
    monkeypatch.setattr(writer, "calls_of", lambda _: type("Calls", (), {"engine": None}))
    monkeypatch.setattr(writer._flusher, "ask", lambda _: None)
    monkeypatch.setattr(writer.Writer, "flush", flush)
    sender = writer.Writer(None, "stream", None)
    for _ in range(2 * limits.ITEMS_PER_WRITE_MAX):
        sender.add(b"item")
    assert sizes[0] == 1
    assert sizes.count(1) <= limits.PROMPT_ITEMS_MAX + 3
    assert limits.ITEMS_PER_WRITE_MAX in sizes
