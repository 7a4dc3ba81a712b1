"""Packages that depend on this one: the README's server, the DocC article, and examples/search-service.

The long tests build them, and fetch their Python packages and the model as a user's machine does.
"""

from __future__ import annotations

import contextlib
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import urllib.parse
import urllib.request
from pathlib import Path

import pytest
from kit.cluster import ROOT, children_of, descendants_of, eventually, is_alive, resident_bytes
from kit.ports import free_port
from kit.servers import BUILD_SYSTEMS, bare_python

pytestmark = pytest.mark.xdist_group("swift-packages")

ARTICLE = ROOT / "Sources/Libraries/IsthmusEmbedded/IsthmusEmbedded.docc/GettingStarted.md"
EXAMPLE = ROOT / "examples/search-service"
SERVER_TEST = """
import IsthmusEmbedded
import Testing

@testable import Shop

@Test func labelsTea() async throws {
    let python = IsthmusService(.embedded(Shop.self))
    let model = python.pool(Shop.Model.make(), size: 1)
    _ = try await python.started()
    #expect(try await model.predict(text: "tea") == "drink")
}
"""
DOCUMENTS = [
    "A puppy is playing in the garden",
    "Interest rates rose again",
    "Boil the pasta for ten minutes",
]
QUERIES = """
local n = 0
request = function()
    n = n + 1
    return wrk.format("GET", "/search?q=dog+" .. n)
end
"""


def test_the_catalogue_builds_without_warnings(tmp_path):
    subprocess.run([ROOT / "dev/docc.sh", tmp_path], check=True)
    pages = {path.stem for path in tmp_path.glob("data/documentation/isthmusembedded/*.json")}
    assert {"gettingstarted", "client", "isthmusservice"} <= pages


def users_machine(folder):
    """It has this machine's settings for indexes and models, but nothing of Isthmus."""
    hints = ("ISTHMUS_", "VIRTUAL_ENV", "PYTHONPATH", "LD_LIBRARY_PATH")
    variables = {name: value for name, value in os.environ.items() if not name.startswith(hints)}
    python = bare_python(folder, os.path.realpath(sys.executable))
    if links := os.environ.get("PIP_FIND_LINKS"):
        variables.setdefault("UV_FIND_LINKS", ",".join(links.split()))
    if extra := os.environ.get("PIP_EXTRA_INDEX_URL"):
        variables.setdefault("UV_INDEX", extra)
    path = [str(python.parent), os.path.dirname(shutil.which("swift")), os.defpath]
    return variables | {"PATH": os.pathsep.join(path), "ISTHMUS_PACKAGES_DIR": str(folder / "packages")}


def new_package(folder):
    """The package of the article, beside a link to this checkout."""
    manifest, project, program, *_ = re.findall(r"```\w+\n(.*?)```", ARTICLE.read_text(), re.DOTALL)
    (folder / "isthmus").symlink_to(ROOT)
    package = folder / "Shop"
    (package / "Sources/Shop").mkdir(parents=True)
    (package / "Package.swift").write_text(manifest)
    (package / "pyproject.toml").write_text(project)
    (package / "Sources/Shop/main.swift").write_text(program)
    return package


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_a_new_package_gets_its_result_from_swift_run_alone(tmp_path):
    package = new_package(tmp_path)
    done = subprocess.run(
        ["swift", "run", "--build-system", "native"], cwd=package, env=users_machine(tmp_path),
        stdout=subprocess.PIPE, text=True, check=True,
    )  # fmt: skip
    assert done.stdout.splitlines()[-1] == "3.0 MB"
    compiled = {
        path.relative_to(package / ".build/debug").parts[0] for path in package.glob(".build/debug/**/*.o")
    }
    assert "SchedulerServer.build" in compiled
    assert len(list(package.glob(".build/checkouts/*"))) <= 7
    assert not [name for name in compiled if re.search("GRPC|BoringSSL|NIO|Protobuf", name)]


def server_package(folder, port):
    """The README's server as the quickstart has it, with another port and a test."""
    section = (ROOT / "docs/quickstart.md").read_text().split("## Serve a model")[1]
    _, module, program, manifest, *_ = re.findall(r"```\w+\n(.*?)```", section, re.DOTALL)
    address = f'configuration: .init(address: .hostname("127.0.0.1", port: {port}))'
    tests = 'package.targets.append(.testTarget(name: "ShopTests", dependencies: ["Shop"]))'
    files = {
        "Package.swift": manifest + tests,
        "Sources/Shop/main.swift": program.replace("router: router,", f"router: router, {address},"),
        "Sources/Shop/python/shop.py": module,
        "Tests/ShopTests/ShopTests.swift": SERVER_TEST,
    }
    (folder / "isthmus").symlink_to(ROOT)
    for name, text in files.items():
        (folder / "Shop" / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / "Shop" / name).write_text(text)
    return folder / "Shop"


def label_of_tea(command, folder, variables, port):
    """Starts the server, asks it once, and stops it."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def answer():
        assert server.poll() is None
        with contextlib.suppress(OSError), opener.open(f"http://127.0.0.1:{port}/label/tea") as response:
            return response.read().decode()

    with subprocess.Popen(command, cwd=folder, env=variables) as server:
        try:
            label = eventually(answer, "the server answers", 600)
            server.terminate()
            assert server.wait(60) == 0
        finally:
            server.kill()
    return label


@pytest.mark.long
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("build_system", BUILD_SYSTEMS)
def test_the_server_of_the_readme_is_built_started_tested_and_bundled(tmp_path, build_system):
    port = free_port()
    package = server_package(tmp_path, port)
    variables = users_machine(tmp_path)
    flags = ["--build-system", build_system, "-debug-info-format", "none"]

    def swift(verb, **more):
        command = ["swift", verb, *flags]
        return subprocess.check_output(command, cwd=package, env=variables | more, text=True)

    swift("build")
    assert label_of_tea(["swift", "run", *flags], package, variables, port) == "drink"
    assert "labelsTea() passed" in swift("test")

    module = package / "Sources/Shop/python/shop.py"
    module.write_text(module.read_text().replace('"drink"', '"leaf"'))
    swift("run", ISTHMUS_MAKE_BUNDLE=str(tmp_path / "dist"))
    (tmp_path / "dist").rename(tmp_path / "app")
    shutil.rmtree(tmp_path / "packages")
    # A program of the native build system would otherwise find missing resources in its build folder.
    package.rename(tmp_path / "gone")
    assert label_of_tea([tmp_path / "app/Shop"], tmp_path, variables, port) == "leaf"


class Search:
    def __init__(self, process, port):
        self.process, self.port, self.url = process, port, f"http://127.0.0.1:{port}"

    def call(self, path, body=None):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(self.url + path, body, timeout=1200) as response:
            return json.loads(response.read() or "null")

    def listens(self):
        assert self.process.poll() is None
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def best(self, query):
        return [one["text"] for one in self.call(f"/search?q={urllib.parse.quote(query)}")]

    @property
    def cluster(self):
        (child,) = children_of(self.process.pid)
        return child

    def models(self):
        """The executors that have loaded PyTorch, the oldest first."""
        found = [pid for pid in children_of(self.cluster) if is_alive(pid)]
        return sorted(pid for pid in found if "libtorch" in Path(f"/proc/{pid}/maps").read_text())

    def load(self, script, seconds):
        """Kills a model twice meanwhile. Returns the number of requests."""
        command = ["wrk", "-t1", "-c8", f"-d{seconds}s", "--timeout", "60s", "-s", script, self.url]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as wrk:
            for _ in range(2):
                with pytest.raises(subprocess.TimeoutExpired):
                    wrk.wait(seconds / 4)
                os.kill(eventually(self.models, "a model is loaded")[0], signal.SIGKILL)
            report = wrk.communicate()[0]
        print(report)
        assert not re.search("Socket errors|Non-2xx", report)
        return int(re.search(r"(\d+) requests in", report)[1])


@pytest.fixture
def search(tmp_path):
    """The bundle of the example, moved, on a machine without the checkout, the toolchain and a cache."""
    scratch = ROOT / ".build/search-service"
    flags = ["-c", "release", "--static-swift-stdlib", "-debug-info-format", "none"]
    variables = users_machine(tmp_path)
    subprocess.run(
        ["swift", "run", *flags, "--package-path", EXAMPLE, "--scratch-path", scratch], check=True,
        env=variables | {"ISTHMUS_MAKE_BUNDLE": str(tmp_path / "dist")},
    )  # fmt: skip
    (tmp_path / "dist").rename(tmp_path / "app")
    shutil.rmtree(tmp_path / "packages")

    info = json.loads(subprocess.run(["swift", "-print-target-info"], capture_output=True, check=True).stdout)
    hide = 'mount -t tmpfs none "$1" && mount -t tmpfs none "$2" && exec app/SearchService'
    command = ["unshare", "-rm", "sh", "-c", hide, "sh", ROOT, info["paths"]["runtimeResourcePath"]]
    port = free_port()
    with subprocess.Popen(command, cwd=tmp_path, env=variables | {"PORT": str(port)}) as process:
        try:
            yield Search(process, port)
        finally:
            process.kill()


@pytest.mark.long
@pytest.mark.timeout(3600)
@pytest.mark.needs("torch")
def test_the_example_passes_its_own_test(tmp_path):
    folders = ["--package-path", EXAMPLE, "--scratch-path", ROOT / ".build/search-service"]
    command = ["swift", "test", *folders, "-debug-info-format", "none"]
    done = subprocess.run(command, env=users_machine(tmp_path), stdout=subprocess.PIPE, text=True, check=True)
    assert "findsADocumentByItsMeaning() passed" in done.stdout
    assert "savesABackup() passed" in done.stdout


@pytest.mark.long
@pytest.mark.timeout(3600)
@pytest.mark.needs("namespaces", "torch", "wrk")
def test_the_example_serves_while_its_executors_are_killed(search, tmp_path):
    eventually(search.listens, "it listens", 1200)
    for text in DOCUMENTS:
        search.call("/documents", text.encode())
    assert [search.best(query)[0] for query in ("young dog", "central bank", "cooking")] == DOCUMENTS

    (tmp_path / "queries.lua").write_text(QUERIES)
    search.load(tmp_path / "queries.lua", 80)
    before = [resident_bytes(pid) for pid in (search.process.pid, search.cluster)]
    requests = search.load(tmp_path / "queries.lua", 120)
    after = [resident_bytes(pid) for pid in (search.process.pid, search.cluster)]
    print(f"server and cluster: from {before} to {after} bytes, in {requests} requests")
    assert all(late - early < 8 << 20 for early, late in zip(before, after, strict=True))
    assert len(search.models()) == 2

    processes = descendants_of(search.process.pid)
    search.process.terminate()
    assert search.process.wait(60) == 0
    eventually(lambda: not any(map(is_alive, processes)), "all processes have ended")
