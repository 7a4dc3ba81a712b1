"""Nothing that can take a lock runs under one of the Swift client's; see ClientMutex.swift."""

from __future__ import annotations

import re
from pathlib import Path

LIBRARIES = Path(__file__).resolve().parents[2] / "Sources/Libraries"
SOURCES = {
    path.name: path.read_text()
    for module in ("Isthmus", "IsthmusLifecycle")
    for path in (LIBRARIES / module).rglob("*.swift")
    if path.name != "ClientMutex.swift"
}


def body(text, start):
    """From the first brace after `start` to the one that closes it."""
    depth = 0
    for brace in re.finditer(r"[{}]", text[start:]):
        depth += 1 if brace[0] == "{" else -1
        if depth == 0:
            return text[start : start + brace.end()]
    raise AssertionError("a brace is not closed")


def test_each_lock_counts_itself():
    assert sum("ClientMutex" in text for text in SOURCES.values()) > 20
    assert [name for name, text in SOURCES.items() if re.search(r"\bMutex[<(]", text)] == []


def test_each_deinit_waits_for_the_locks():
    found = [
        (name, text, body(text, match.start()))
        for name, text in SOURCES.items()
        for match in re.finditer(r"^ *deinit\b", text, re.MULTILINE)
    ]
    assert len(found) > 10
    for name, text, code in found:
        helper = re.fullmatch(r" *deinit \{ (\w+)\(\) \}", code)
        assert "outsideLocks" in (body(text, text.index(f"func {helper[1]}()")) if helper else code), name


def test_the_code_under_a_lock_neither_logs_nor_resumes_nor_cancels():
    for name, text in SOURCES.items():
        for match in re.finditer(r"\.withLock[ (]\{", text):
            code = body(text, match.start())
            while "outsideLocks" in code:
                code = code.replace(body(code, code.index("outsideLocks")), "")
            assert not re.search(r"[lL]ogger\b[^,\]]*\.\w+\(|\.resume\(|\.cancel\(\)|metrics\?\.", code), name
