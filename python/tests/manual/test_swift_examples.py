"""The Swift examples in the manual, the README and the DocC catalogue compile against the built modules.

Each block becomes the body of a function in a file of its own. If a new example uses a name that it does not
declare, add that name to swift_context/Context.swift.
"""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
import textwrap
from pathlib import Path
from typing import NamedTuple

import pytest
from kit.cluster import RELEASE, ROOT

# The tests share the generated bindings and the compiler's cache of modules.
pytestmark = pytest.mark.xdist_group("swift-examples")

CONTEXT = Path(__file__).with_name("swift_context")
PAGES = [ROOT / "README.md", *sorted(ROOT.glob("docs/**/*.md")), *sorted(ROOT.glob("Sources/**/*.docc/*.md"))]
# Its blocks are declarations without bodies.
PAGES.remove(ROOT / "docs/api/swift.md")
SERVER_GUIDE = ROOT / "docs/guides/swift-service.md"
PLUGIN_COMMAND = ROOT / "bridge/src/isthmus_bridge/bindings/building/command.py"
IMPORT = re.compile(r"^import (\w+)", re.MULTILINE)
#: For a block without imports. A block that shows imports has to show all that it needs.
USUAL_IMPORTS = ["Foundation", "Hummingbird", "IsthmusEmbedded", "IsthmusGraph", "Logging", "Metrics"]
#: The guide to bindings adds these to its shop.py in comments only.
REST_OF_SHOP = """
from collections.abc import Iterator
def search(limit: int | None = 10) -> None: ...
def confirm(quote: Quote) -> None: ...
def split(line: Line) -> Iterator[Quote]: yield price(line)
class Cart:
    def __init__(self, first: Line) -> None: ...
    def add(self, line: Line) -> None: ...
"""


class Block(NamedTuple):
    page: Path
    line: int
    code: str


def blocks(language: str, pages: list[Path]) -> list[Block]:
    fenced = re.compile(rf"^ *```{language}\b[^\n]*\n(.*?)^ *```", re.DOTALL | re.MULTILINE)
    return [
        Block(page, match.string.count("\n", 0, match.start(1)) + 1, textwrap.dedent(match[1]))
        for page in pages
        for match in fenced.finditer(page.read_text())
    ]


def swift_file(block: Block, name: str) -> str:
    """The function is isolated to the main actor, as the code of a main.swift is."""
    imports, code = IMPORT.findall(block.code) or USUAL_IMPORTS, IMPORT.sub("", block.code)
    if code.startswith(".product("):
        imports, code = ["PackageDescription"], f"let _: Target.Dependency = {code}"
    if "Testing" in imports:
        # A test cannot be a local function.
        code = block.code.replace("@testable import App", "")
        return f'#sourceLocation(file: "{block.page}", line: {block.line})\n{code}'
    context = "ServerContext" if "router." in code or block.page == SERVER_GUIDE else "ClientContext"
    return "".join(f"import {module}\n" for module in imports) + (
        f"extension {context} {{ @MainActor static func {name}() async throws {{\n"
        f'#sourceLocation(file: "{block.page}", line: {block.line})\n{code}#sourceLocation()\n}} }}\n'
    )


def compiler(folder: Path) -> list[str | Path]:
    """The frontend, because it can use the large generated files without checking their function bodies."""
    info = json.loads(subprocess.check_output(["swiftc", "-print-target-info"]))
    manifest_api = Path(info["paths"]["runtimeResourcePath"], "pm/ManifestAPI")
    host = Path(info["paths"]["runtimeResourcePath"], "host")
    maps = [
        *(path for path in RELEASE.glob("*.build/module.modulemap") if "-tool" not in path.parent.name),
        *ROOT.glob("Sources/*/*/module.modulemap"),
        *ROOT.glob(".build/checkouts/*/Sources/*/include/module.modulemap"),
    ]
    return [
        *("swiftc", "-frontend", "-swift-version", "6", "-parse-as-library", "-diagnostic-style", "llvm"),
        *("-I", RELEASE / "Modules", "-module-cache-path", folder / "cache"),
        *("-I", manifest_api, "-package-description-version", "6.2"),
        *("-plugin-path", host / "plugins"),
        *("-in-process-plugin-server-path", host / "libSwiftInProcPluginServer.so"),
        # Otherwise an import in one example would make that module's extensions visible in all of them.
        *("-enable-upcoming-feature", "MemberImportVisibility"),
        *(word for path in maps for word in ("-Xcc", f"-fmodule-map-file={path}")),
    ]


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Has the generated bindings."""
    folder = tmp_path_factory.mktemp("swift-examples")
    guide = blocks("python", [ROOT / "docs/guides/bindings.md"])
    (shop,) = (block.code for block in guide if block.code.startswith("# shop.py"))
    served = [blocks("python", [ROOT / "README.md"])[0], *blocks("python", [SERVER_GUIDE])]
    (folder / "python").mkdir()
    (folder / "python/shop.py").write_text(shop + REST_OF_SHOP + "".join(block.code for block in served))
    subprocess.run([sys.executable, PLUGIN_COMMAND, folder / "python", folder / "Shop.swift"], check=True)
    for module in (CONTEXT / "httpx.py", Path("packaging")):
        generate = [RELEASE / "isthmus", "bindings", "--python", sys.executable, module]
        variables = os.environ | {"PYTHONDONTWRITEBYTECODE": "1"}
        output = folder / f"{module.stem.title()}.swift"
        subprocess.run([*generate, "-o", output], env=variables, stdout=subprocess.DEVNULL, check=True)
    return folder


def problems(examples: list[Block], folder: Path, scratch: Path) -> list[str]:
    """The errors and the uses of deprecated names. Other warnings are normal, such as for unused results."""
    # Unlike -typecheck, this also finds data races.
    command = [*compiler(folder), "-emit-sil", "-module-name", "Examples", CONTEXT / "Context.swift"]
    command += folder.glob("*.swift")
    for number, block in enumerate(examples):
        file = scratch / f"example{number}.swift"
        file.write_text(swift_file(block, file.stem))
        command += ["-primary-file", file, "-o", file.with_suffix(".sil")]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    found = re.findall(r"^.*:\d+: (?:error: |warning: .*deprecated).*", done.stderr, re.MULTILINE)
    assert found or done.returncode == 0, done.stderr
    return found


def test_every_example_compiles(folder: Path, tmp_path: Path) -> None:
    examples = blocks("swift", PAGES)
    assert len(examples) == sum(page.read_text().count("```swift") for page in PAGES) > 50
    if found := problems(examples, folder, tmp_path):
        pytest.fail("\n".join(found), pytrace=False)


def test_a_wrong_example_is_reported_with_its_page_and_line(folder: Path, tmp_path: Path) -> None:
    page = tmp_path / "page.md"
    page.write_text("# Title\n\n```swift\nimport Isthmus\n\nclient.noSuchMethod()\n```\n")
    (problem,) = problems(blocks("swift", [page]), folder, tmp_path)
    assert problem.startswith(f"{page}:6:8: error: ")


def test_the_manifests_name_products_that_exist() -> None:
    code = "".join(block.code for block in blocks("swift", PAGES))
    named = set(re.findall(r'\.product\(name: "(\w+)", package: "isthmus"', code))
    assert set() < named <= set(re.findall(r'\.library\(name: "(\w+)"', (ROOT / "Package.swift").read_text()))
