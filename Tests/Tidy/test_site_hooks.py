"""The hooks of `make docs` turn what a forge can show into tabs and diagrams, or refuse it."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from dev import site_diagrams, site_tabs, swift_reference

PAGES = [page.read_text() for page in sorted((Path(__file__).resolve().parents[2] / "docs").rglob("*.md"))]
TABS = "<!-- tabs: begin -->\n\nIn Python:\n\none\n\nIn Swift:\n\ntwo\n\n<!-- tabs: end -->\n"


def test_each_language_becomes_a_tab() -> None:
    assert site_tabs.on_page_markdown(TABS) == '=== "Python"\n\n    one\n\n=== "Swift"\n\n    two\n\n\n'


def test_swift_may_come_first() -> None:
    swapped = "<!-- tabs: begin -->\n\nIn Swift:\n\none\n\nIn Python:\n\ntwo\n\n<!-- tabs: end -->\n"
    assert site_tabs.on_page_markdown(swapped).startswith('=== "Swift"\n\n    one')


@pytest.mark.parametrize("lost", ["<!-- tabs: begin -->", "In Python:", "In Swift:", "<!-- tabs: end -->"])
def test_incomplete_tabs_are_refused(lost: str) -> None:
    with pytest.raises(ValueError, match='write "In Swift:" and "In Python:" once each'):
        site_tabs.on_page_markdown(TABS.replace(lost, "") + TABS)


def test_each_arrow_of_the_manual_is_drawn_and_keeps_its_label() -> None:
    diagrams = [found[0] for page in PAGES for found in site_diagrams.DIAGRAM.finditer(page)]
    assert diagrams
    for diagram in diagrams:
        drawn = site_diagrams.on_page_markdown(diagram)
        assert drawn.count("<path ") == diagram.count(" --> ") + diagram.count(" & ")
        assert all(f"| {label} |" in drawn for label in re.findall(r"--> \S+: (.*)", diagram))


@pytest.mark.parametrize("text", ["sequenceDiagram\n", "flowchart TD\n    A -.-> B\n"])
def test_a_diagram_that_cannot_be_drawn_is_refused(text: str) -> None:
    with pytest.raises(ValueError, match="The site"):
        site_diagrams.on_page_markdown(f"```mermaid\n{text}```")


SWIFT = """\
/// A shop.
///
///     let shop = Shop<Int>()
public struct Shop<Item>: Sendable {
    /// Sells <some> of `[Item]`.
    /// - Parameters:
    ///   - done: is called
    ///     afterwards.
    @discardableResult
    public func sell(
        _ item: Item, done: () -> Void = {}
    ) async throws -> Int { secret() }
    /// Not for users.
    func secret() -> Int { 1 }
    public internal(set) var sold = 0
    public var isOpen: Bool { sold > 0 }
    public enum Size {
        case small, large
    }
}
extension Shop where Item == Int {
    public static func + (left: Self, right: Self) -> Self { left }
}
struct Hidden {
    public var description: String { "" }
}
public protocol Till {
    /// The cash.
    var cash: Int { get }
}
"""


def test_the_swift_reference_has_public_signatures_and_their_comments() -> None:
    page = swift_reference.reference([SWIFT])
    assert re.findall(r"(?m)^### (.*)", page) == ["`Shop`", "`Shop.Size`", "`Till`"]
    assert re.findall(r"(?s)```swift\n(.*?)\n```", page) == [
        "struct Shop<Item>: Sendable",
        "let shop = Shop<Int>()",
        "@discardableResult\nfunc sell(\n    _ item: Item, done: () -> Void = {}\n) async throws -> Int",
        "internal(set) var sold = 0",
        "var isOpen: Bool { get }",
        "// extension Shop where Item == Int\nstatic func + (left: Self, right: Self) -> Self",
        "enum Size",
        "case small, large",
        "protocol Till {\n    /// The cash.\n    var cash: Int { get }\n}",
    ]
    assert "Sells &lt;some> of `[Item]`.\n\n- Parameters:\n    - done: is called\n" in page


def test_the_manual_lists_the_swift_api_of_each_library() -> None:
    page = swift_reference.PAGE.read_text()
    for name in ("Client.submit", "IsthmusService.started", "IsthmusError.timedOut", "TaskOptions.init"):
        assert f"#### `{name}`" in page
    is_current = swift_reference.filled(page) == page
    assert is_current, "docs/api/swift.md is outdated: run dev/swift_reference.py"


def test_an_unknown_swift_module_is_refused() -> None:
    with pytest.raises(ValueError, match="no Swift files"):
        swift_reference.filled("<!-- Swift module: Missing --><!-- end -->")
