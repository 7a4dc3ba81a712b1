"""The whole Swift programs of the README, the quickstart and examples/order-service do what they say.

Each is the `main.swift` of an executable of its own. It is linked with the objects of the optimised build,
because SwiftPM would compile all modules again for another package.
"""

from __future__ import annotations

import re
import shlex
import signal
import subprocess
import sys

import pytest
from kit.cluster import RELEASE, ROOT, descendants_of, eventually, is_alive
from kit.servers import Server, add_resources, machine, runtime_folder

from isthmus_bridge.bindings.building import command as plugin

# The tests share the compiler's cache of modules.
pytestmark = pytest.mark.xdist_group("swift-quickstart")


def blocks(page, language):
    return re.findall(rf"^```{language}\n(.*?)^```", (ROOT / page).read_text(), re.DOTALL | re.MULTILINE)


WHOLE = [
    code
    for page in ("README.md", "docs/quickstart.md")
    for code in blocks(page, "swift")
    if "import IsthmusEmbedded" in code
]
SERVER, *PROGRAMS = dict.fromkeys(WHOLE)
SHOP = blocks("README.md", "python")[0]
#: Between them, they link IsthmusEmbedded and Hummingbird.
DONORS = ("EmbeddedService", "ServingBenchmark")


def generated(folder, shop):
    """What the plugin and SwiftPM would add. The server's resources are in its working directory."""
    (folder / "python").mkdir(exist_ok=True)
    (folder / "python/shop.py").write_text(shop)
    subprocess.run([sys.executable, plugin.__file__, "python", "Shop.swift"], cwd=folder, check=True)
    (folder / "Bundle.swift").write_text(
        "import Foundation\n"
        "extension Bundle { static let module = Bundle(path: FileManager.default.currentDirectoryPath)! }\n"
    )
    return ["Shop.swift", "Bundle.swift"]


@pytest.fixture(scope="module")
def build(tmp_path_factory):
    folder = tmp_path_factory.mktemp("swift-quickstart")
    add_resources(folder)
    maps = [
        *(path for path in RELEASE.glob("*.build/module.modulemap") if "-tool" not in path.parent.name),
        *ROOT.glob("Sources/*/*/module.modulemap"),
        *ROOT.glob(".build/checkouts/*/Sources/*/include/module.modulemap"),
    ]

    def build(code, name, shop=SHOP):
        objects = {
            path
            for donor in (DONORS if "Hummingbird" in code else DONORS[:1])
            for path in shlex.split((RELEASE / f"{donor}.product/Objects.LinkFileList").read_text())
            if f"/{donor}." not in path
        }
        (folder / "main.swift").write_text(code)
        sources = ["main.swift", *(generated(folder, shop) if "Shop.self" in code else ())]
        command = [
            *("swiftc", "-swift-version", "6", "-module-name", "Shop", "-o", name, *sources),
            *("-I", RELEASE / "Modules", "-module-cache-path", "cache", *sorted(objects)),
            *(word for path in maps for word in ("-Xcc", f"-fmodule-map-file={path}")),
        ]
        done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr
        return folder / name

    return build


def test_the_programs_are_found():
    assert "Hummingbird" in SERVER
    assert len(PROGRAMS) >= 4


@pytest.mark.parametrize("number", range(len(PROGRAMS)))
def test_a_program_prints_what_its_comments_say(number, build, tmp_path):
    comments = re.findall(r"^ *print\(.*\) +// (.*)", PROGRAMS[number], re.MULTILINE)
    expected = [line for comment in comments for line in comment.split(", then ")]
    program = build(PROGRAMS[number], f"program-{number}")
    done = subprocess.run(
        [program], cwd=tmp_path, env=machine(tmp_path, sys.executable), capture_output=True, text=True,
        check=False,
    )  # fmt: skip
    assert expected
    assert (done.returncode, done.stdout.splitlines()) == (0, expected), done.stderr


@pytest.fixture(scope="module")
def server_program(build):
    return build(SERVER, "server")


@pytest.fixture
def start(server_program, tmp_path):
    """The server has a network of its own, because its port is fixed."""
    with runtime_folder() as own:

        def start(module, program=server_program, **more):
            (tmp_path / "python").mkdir(exist_ok=True)
            (tmp_path / "python/shop.py").write_text(module)
            variables = machine(tmp_path, sys.executable) | own | {"TMPDIR": str(tmp_path)} | more
            script = 'PATH=$PATH:/usr/sbin:/sbin ip link set lo up && exec "$1"'
            return Server(program, tmp_path, variables, prefix=["unshare", "-rn", "sh", "-c", script, "sh"])

        yield start


def get(server, path, method="GET", body=""):
    """The status and the body of the answer."""
    eventually(lambda: "Server started" in server.log or server.process.poll() is not None, "it listens")
    script = (
        "import http.client, sys\n"
        "connection = http.client.HTTPConnection('127.0.0.1', 8080)\n"
        "connection.request(*sys.argv[1:])\n"
        "answer = connection.getresponse()\n"
        "print(answer.status, answer.read().decode(), end='')\n"
    )
    inside = ["nsenter", "--target", str(server.process.pid), "--user", "--net", "--preserve-credentials"]
    return subprocess.check_output([*inside, sys.executable, "-c", script, method, path, body], text=True)


@pytest.mark.needs("namespaces")
def test_the_server_answers_and_ends_without_leaving_a_process(start):
    with start(SHOP) as server:
        assert [get(server, "/label/tea"), get(server, "/label/sand")] == ["200 drink", "200 other"]
        processes = descendants_of(server.process.pid)
        server.process.send_signal(signal.SIGTERM)
        assert server.status() == 0
        assert processes
        assert not any(map(is_alive, processes))
        assert "task lost" not in server.log


@pytest.mark.needs("namespaces")
def test_the_server_exits_if_it_lacks_a_library(start):
    with start("import a_missing_library\n" + SHOP) as server:
        assert server.status() != 0
        assert "No module named 'a_missing_library'" in server.log


@pytest.mark.needs("namespaces")
def test_an_order_of_the_example_survives_a_kill(build, start, tmp_path):
    sources = ROOT / "examples/order-service/Sources/OrderService"
    shop = (sources / "python/shop.py").read_text()
    program = build((sources / "main.swift").read_text(), "orders", shop)
    cart = '{"address": "Oslo", "prices": [2.5, 4]}'
    with start(shop, program, COOL_OFF_SECONDS="4") as server:
        job = get(server, "/orders/7", "PUT", cart).removeprefix("200 ")
        steps = f"/jobs/{job}/steps"
        eventually(lambda: "cool off" in get(server, steps), "it sleeps")
    (charge,) = (tmp_path / "charges").iterdir()
    charge.unlink()
    (tmp_path / "server.log").unlink()
    with start(shop, program) as server:
        assert get(server, "/orders/7", "PUT", cart) == f"200 {job}"
        assert get(server, f"/jobs/{job}") == "200 To OSLO: 6.50 paid"
        assert get(server, steps).count("succeeded") == 4
        processes = descendants_of(server.process.pid)
        server.process.send_signal(signal.SIGTERM)
        assert server.status() == 0
    eventually(lambda: not any(map(is_alive, processes)), "all processes have ended")
    assert not list((tmp_path / "charges").iterdir())
