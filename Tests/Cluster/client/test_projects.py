"""A worker installs what uv installs at the client, or refuses it by name."""

from __future__ import annotations

import functools
import hashlib
import http.server
import json
import os
import random
import re
import shutil
import subprocess
import threading

import pytest
from kit.cluster import STORED
from kit.projects import INDEXES, Machines, draw_layout, installed, project, publish
from kit.wheels import wheel

from isthmus._tasks.shipping import project_files
from isthmus._tasks.shipping.packages import request
from isthmus._tasks.shipping.project_version import dynamic_version
from isthmus_bridge.packages import local, tables
from isthmus_bridge.packages.plans import PackagesError

LAYOUTS = int(os.environ.get("LAYOUTS", "20"))
BUILT = {"build-system": {"requires": [], "build-backend": "backend", "backend-path": ["."]}}
BACKEND = """import glob, os, shutil
def build_wheel(folder, *_, **__):
    return os.path.basename(shutil.copy(*glob.glob("*.whl"), folder))
"""


class Handler(http.server.SimpleHTTPRequestHandler):
    def send_head(self):
        if self.path.startswith("/guarded") and "Authorization" not in self.headers:
            return self.send_error(401)
        return super().send_head()

    def log_message(self, *_):
        pass


@pytest.fixture(scope="module")
def indexes(tmp_path_factory):
    folder = tmp_path_factory.mktemp("indexes")
    for name, packages in INDEXES.items():
        publish(folder / name, *packages)
    shutil.copytree(folder / "public", folder / "mirror")
    shutil.copytree(folder / "private", folder / "guarded")
    return folder


@pytest.fixture(scope="module")
def url(indexes):
    handler = functools.partial(Handler, directory=str(indexes))
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        server.socket.listen(100)
        threading.Thread(target=server.serve_forever, args=(0.02,)).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.fixture
def machines(tmp_path, url):
    return Machines(tmp_path, url)


@pytest.mark.parametrize("seed", range(LAYOUTS))
def test_a_project_is_what_uv_sync_installs(machines, url, seed):
    draw = random.Random(seed)
    within, parts = draw_layout(draw, machines)
    if draw.random() < 0.5:
        machines.uv("lock", "--upgrade-package", "tax<3", within=within)
    variables = draw.choice([
        {},
        {"UV_NO_CONFIG": "1", "UV_DEFAULT_INDEX": f"{url}/public"},
        {"UV_DEFAULT_INDEX": f"{url}/mirror", "UV_NO_SOURCES": "1", "UV_RESOLUTION": "lowest"},
        {"UV_INDEX": f"{url}/mirror", "UV_INDEX_STRATEGY": "unsafe-best-match", "UV_FROZEN": "1"},
        {"UV_CONFIG_FILE": f"{machines.folder}/uv/uv.toml", "UV_EXCLUDE_NEWER": "2001-01-01"},
    ])  # fmt: skip
    packages = [f"shop[{one[8:]}]" if one.startswith("--extra=") else one for one in parts]
    found = machines.install(*packages, within=within, **variables)
    machines.uv("sync", "--no-default-groups", *parts, within=within)
    assert found == installed(machines.folder / "synced")


@pytest.mark.parametrize("is_default", [False, True])
def test_no_index_of_a_worker_hides_a_private_one(machines, url, indexes, is_default):
    index = {"name": "own", "url": f"{url}/guarded", "default": is_default}
    machines.write({"pyproject.toml": project("shop", "tax"), "uv.toml": {"index": [index]}})
    public = {"UV_FIND_LINKS": f"{indexes}/public/tax", "UV_DEFAULT_INDEX": f"{url}/public"}
    with pytest.raises(PackagesError, match="401"):
        machines.install(**public)
    for access in (
        {"UV_INDEX_OWN_USERNAME": "me", "UV_INDEX_OWN_PASSWORD": "word"},
        {"UV_INDEX": index["url"].replace("//", "//me:word@")},
        {"UV_INDEX": f"own={url}/private"},
    ):
        assert machines.install(**public, **access) == {"tax": "2.0 private"}


def test_a_project_in_toml_1_1_is_what_uv_sync_installs(machines, url):
    text = f"""
        project = {{
            name = "shop", version = "1",  # a comment, with }}
            dependencies = ["t\\x61x",],
        }}
        [tool.uv]
        index = [{{
            url = "{url}/private",
        }}]
        [tool.other]
        at = 07:32
    """
    machines.write({"pyproject.toml": text})
    assert machines.install() == {"tax": "2.0 private"}
    machines.uv("sync")
    assert installed(machines.folder / "synced") == {"tax": "2.0 private"}


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_the_settings_of_a_worker_are_read_by_their_byte_order_mark(machines, encoding):
    file = machines.folder / "uv/uv.toml"
    text = f"# café\n{file.read_text()}"
    file.write_text(text, encoding)
    assert machines.install("lib<2", within=None) == {"lib": "1.0 public"}
    file.write_text(text, "latin-1")
    with pytest.raises(PackagesError, match=r"uv\.toml is not in UTF-8"):
        machines.install("lib<2", within=None)


@pytest.mark.parametrize("mistake", ["{,}", "{b = 1,,}", "}", r'"\x1"', "07:32.5"])
def test_a_mistake_in_toml_1_1_is_named_by_its_line(mistake):
    with pytest.raises(PackagesError, match=r"no valid uv\.toml.* line 4"):
        tables.parsed(f"z = {{\n y = 1,\n}}\na = {mistake}\n", "uv.toml")


def test_a_private_index_that_a_worker_cannot_read_is_not_passed_over(machines, url, indexes):
    shutil.copytree(indexes / "private", machines.client / "index")
    for place, variables in (("index", {}), (f"{url}/private", {"UV_OFFLINE": "1"})):
        machines.write({"pyproject.toml": project("shop", "tax", index=[{"url": place}])})
        with pytest.raises(PackagesError, match="cannot read the index"):
            machines.install(UV_FIND_LINKS=f"{indexes}/public/tax", **variables)
    machines.uv("lock")
    assert machines.install(UV_FIND_LINKS=f"{indexes}/private/tax", UV_OFFLINE="1") == {"tax": "2.0 private"}
    with pytest.raises(PackagesError, match=r"(Hash|Size) mismatch"):
        machines.install(UV_FIND_LINKS=f"{indexes}/public/tax", UV_OFFLINE="1")


def test_an_index_of_the_clients_machine_is_named_if_a_worker_lacks_it(machines, url, monkeypatch):
    monkeypatch.setenv("UV_INDEX", f"own={url}/private/".replace("//", "//me:word@"))
    assert "word" not in request(["tax"], None)
    for variables in ({}, {"UV_DEFAULT_INDEX": f"{url}/private"}):
        machines.install("tax", within=None, **variables)
        assert bool(re.search(r"\bUV_INDEX\b", machines.notes)) != bool(variables)


def test_a_lock_holds_for_the_indexes_of_a_worker(machines, url, indexes):
    machines.write({"pyproject.toml": project("shop", "tax", "small; os_name == 'nt'")})
    machines.uv("lock", "--upgrade-package", "tax==1.0")
    assert machines.install(UV_OFFLINE="1", UV_FIND_LINKS=f"{indexes}/public/tax") == {"tax": "1.0 public"}
    assert machines.install("lib<2") == {"tax": "1.0 public", "lib": "1.0 public"}
    with pytest.raises(PackagesError, match=r"tax==1\.0"):
        machines.install("plugin")
    with pytest.raises(PackagesError, match="Hash mismatch"):
        machines.install(UV_DEFAULT_INDEX=f"{url}/private")


def test_what_is_not_installed_need_not_be_there(machines):
    own = project("shop", "tax", "isthmus", sources={"tools": {"path": "../tools"}}) | BUILT
    own["dependency-groups"] = {"dev": ["absent", "tools"]}
    own["project"]["dynamic"] = [own["project"].pop("version") and "version"]
    machines.write({"pyproject.toml": own})
    for _ in range(2):
        assert machines.install(UV_NO_BUILD="1") == {"tax": "3.0 public"}
        assert "could not resolve the whole project" in machines.notes


def dynamic(*needs):
    own = project("shop", *needs)
    del own["project"]["version"]
    own["project"]["dynamic"] = ["version"]
    return own


@pytest.mark.parametrize("bound", ["[x]>2,<4", "==3.*", "!=3.1", "<3;python_version>'3.1'"])
@pytest.mark.long_cases("==", "!=", "<3")
def test_an_unknown_version_does_not_choose_packages(machines, tmp_path, bound):
    wheel(tmp_path, "addon", "2", f"shop{bound}", origin="file")
    install = functools.partial(machines.install, UV_FIND_LINKS=str(tmp_path))
    machines.write({"pyproject.toml": dynamic("small") | {"dependency-groups": {"dev": ["addon"]}}})
    assert install("--group dev") == {"addon": "2 file", "small": "1 public"}
    wheel(tmp_path, "addon", "1", "shop", origin="file")
    assert install() == {"small": "1 public"}
    with pytest.raises(PackagesError, match=r"version of shop is dynamic.*uv lock"):
        install("--group dev")


def test_a_lock_or_a_plain_string_settles_a_dynamic_version(machines, indexes, url):
    publish(indexes / "public", "theme 1 shop", "theme 2 shop>=2,<4", "theme 3 shop>=4")
    shutil.copytree(indexes / "public/theme", indexes / "mirror/theme")
    tool = {"setuptools": {"dynamic": {"version": {"attr": "shop.V"}}}}
    machines.write({"pyproject.toml": dynamic("theme") | {"tool": tool}, "shop.py": "V = '3.1'"})
    right = {"theme": "2 public"}
    assert machines.install() == right
    backend = BACKEND + "build_editable = build_wheel"
    machines.write({"pyproject.toml": dynamic("theme") | BUILT, "backend.py": backend})
    wheel(machines.client, "shop", "3.1", "theme")
    machines.uv("lock")
    assert machines.install() == machines.install(UV_DEFAULT_INDEX=f"{url}/mirror") == right
    assert machines.install("small") == right | {"small": "1 public"}


@pytest.mark.parametrize("backend", ["setuptools.build_meta", "hatchling.build", "flit_core.buildapi"])
def test_a_computed_version_is_not_guessed(tmp_path, backend):
    text = f"""project = {{name = "shop", dynamic = ["version"]}}
        build-system.build-backend = "{backend}"
        tool.setuptools.dynamic.version.attr = "shop.__version__"
        tool.hatch.version.path = "shop.py"
    """
    for rest, right in [("", "3.1"), (" + x", ""), ("\nif x: __version__ += '.1'", ""), ("(", "")]:
        (tmp_path / "shop.py").write_text(f"__version__ = '3.1'{rest}")
        assert dynamic_version(str(tmp_path), text) == right


def test_other_forms_of_a_project_are_refused_with_advice(machines, monkeypatch):
    machines.write({"pylock.toml": {"lock-version": "1.0"}, "all.txt": "-r pylock.toml", "a.tar.gz": ""})
    monkeypatch.chdir(machines.client)
    for arguments in ((["pylock.toml"], None), (["all.txt"], None), ([], "pylock.toml")):
        with pytest.raises(PackagesError, match=r"pylock\.toml is a lock.*uv export"):
            machines.provide(request(*arguments))
    with pytest.raises(ValueError, match="is an archive: list it in `packages`"):
        request([], "a.tar.gz")
    with pytest.raises(ValueError, match=r"NAME\[a\]"):
        request([".[a]"], ".")


@pytest.mark.parametrize("tag", ["py3-none-win_amd64", "cp399-cp399-any"])
def test_a_release_for_other_machines_is_passed_over(machines, tmp_path, tag):
    wheel(tmp_path, "tax", "4").rename(tmp_path / f"tax-4-{tag}.whl")
    machines.write({"pyproject.toml": project("shop", "tax")})
    assert machines.install(UV_FIND_LINKS=str(tmp_path)) == {"tax": "3.0 public"}
    assert "could not resolve the whole project" in machines.notes


def test_a_lock_may_have_folders_that_are_not_sent(machines, tmp_path):
    sources = {"isthmus": {"path": "isthmus", "editable": True}, "tools": {"path": "tools"}}
    own = project("shop", "tax", "isthmus", f"rates @ file://{tmp_path}/rates", sources=sources)
    own["dependency-groups"] = {"dev": ["tools"]}
    others = {"isthmus": project("isthmus", "small"), "tools": project("tools"), "../rates": project("rates")}
    machines.write({f"{name}/pyproject.toml": one | BUILT for name, one in others.items()})
    machines.write({"pyproject.toml": own, "../rates/backend.py": BACKEND})
    wheel(tmp_path / "rates", "rates", "1", origin="worker")
    machines.uv("lock", "--upgrade-package", "tax==1.0")
    shutil.rmtree(machines.client / "tools")
    assert machines.install() == {"tax": "1.0 public", "rates": "1 worker"}


def test_the_code_of_another_member_has_to_be_shipped(machines):
    own = project("shop", "core", workspace={"members": ["core"]}, sources={"core": {"workspace": True}})
    machines.write({"pyproject.toml": own, "core/pyproject.toml": project("core", "tax<3") | BUILT})
    machines.uv("lock")
    with pytest.raises(PackagesError, match=r"source of core .* py_modules"):
        machines.install()
    asked = request([], machines.client, [f"{machines.client}/core/src/core"])
    assert machines.provide(asked, UV_NO_BUILD="1") == {"tax": "2.0 public"}


def test_git_gives_the_locked_commit(machines, tmp_path, url):
    def commit(origin):
        wheel(tmp_path / "rates", "rates", "1", origin=origin)
        script = "git init -qb main && git add . && git -c user.name=a -c user.email=a@b commit -qm next"
        subprocess.run(script, shell=True, cwd=tmp_path / "rates", check=True)

    source = {"git": (tmp_path / "rates").as_uri(), "branch": "main"}
    machines.write({"../rates/pyproject.toml": project("rates") | BUILT, "../rates/backend.py": BACKEND})
    machines.write({"pyproject.toml": project("shop", "rates", "small", sources={"rates": source})})
    commit("locked")
    machines.uv("lock")
    commit("moved")
    assert machines.install()["rates"] == "1 locked"
    assert machines.install("tax", UV_DEFAULT_INDEX=f"{url}/mirror")["rates"] == "1 locked"


@pytest.mark.parametrize("form", ["sent", "source", "of the worker", "folder of wheels", "folder of sources"])
def test_a_file_that_was_built_again_is_installed_again(machines, tmp_path, form):
    folder = machines.client if form in {"sent", "source"} else tmp_path / "wheels"
    machines.write({"../wheels/pyproject.toml": project("rates") | BUILT, "../wheels/backend.py": BACKEND})
    file = folder / "rates-1-py3-none-any.whl"
    machines.write({"pyproject.toml": project("shop", "rates", sources={"rates": {"path": file.name}})})
    named = f"rates @ {(folder if form == 'folder of sources' else file).as_uri()}"
    packages = {"source": [], "folder of wheels": ["rates", f"-f {folder}"]}.get(form, [named])
    for origin in ("old", "new"):
        os.utime(wheel(folder, "rates", "1", origin=origin), (0, 0))
        asked = request(packages, machines.client if form == "source" else None)
        if form == "of the worker":
            asked = json.dumps({"version": 1, "packages": packages})
        assert machines.provide(asked, UV_CACHE_DIR=str(tmp_path / "kept")) == {"rates": f"1 {origin}"}


def test_a_wheel_that_is_not_sent_is_not_replaced(machines, tmp_path, monkeypatch):
    wheel(machines.client, "tax", "4.0", origin="folder")
    right = {"tax": "4.0 folder"}
    with pytest.raises(PackagesError, match="folders of wheels are not sent"):
        machines.install("tax", f"-f {machines.client}", within=None)
    copy = shutil.copytree(machines.client, tmp_path / "copy")
    assert machines.install("tax", f"-f {machines.client}", within=None, UV_FIND_LINKS=str(copy)) == right
    monkeypatch.setattr(project_files, "PROJECT_BYTES_MAX", 1)
    asked = request([str(wheel(tmp_path, "tax", "1", origin="large"))], None)
    assert machines.provide(asked) == {"tax": "1 large"}
    wheel(tmp_path, "tax", "1", origin="other")
    with pytest.raises(PackagesError, match="differs on the worker"):
        machines.provide(asked)


def test_refresh_resolves_again_also_for_later_clients(machines, indexes, url, tmp_path):
    variables = {"UV_INDEX": f"{url}/growing", "UV_CACHE_DIR": str(tmp_path / "kept")}
    install = functools.partial(machines.install, "news", within=None, **variables)
    publish(indexes / "growing", "news 1")
    os.utime(indexes / "growing/news/index.html", (0, 0))
    first = install()
    publish(indexes / "growing", "news 2")
    assert install() == first == {"news": "1 growing"}
    assert install("--refresh") == install() == {"news": "2 growing"}


def test_requirements_files(machines, url, indexes, monkeypatch):
    text = f"# all\n\n--extra-index-url={url}/private\n-r sub/base.in  # why\nlib \\\n  <2\n"
    text += f"./{wheel(machines.client, 'rates', '1', origin='file').name}\nsmall ; os_name == 'nt'\n"
    machines.write({"requirements.txt": text, "sub/base.in": "-c pins.txt\ntax\n", "../other.txt": "lib==2"})
    (machines.client / "sub/pins.txt").write_text("tax<2\nplugin==1\n", "utf-16")
    monkeypatch.chdir(machines.client)
    right = {"tax": "1.0 private", "lib": "1.0 public", "rates": "1 file"}
    worker = {"UV_INDEX": f"{url}/public", "UV_OVERRIDE": f"{machines.folder}/other.txt"}
    assert machines.install(within="requirements.txt", **worker) == right
    assert "UV_OVERRIDE" in machines.notes
    for packages in (["requirements.txt"], text.splitlines(keepends=True)):
        assert machines.install(*packages, within=None) == right
    machines.write({"pyproject.toml": project("shop")})
    assert machines.install("-r requirements.txt") == right
    digest = hashlib.sha256((indexes / "private/tax/tax-1.0-py3-none-any.whl").read_bytes()).hexdigest()
    pinned = ["tax==1.0 \\", f"    --hash=sha256:{digest}"]
    assert machines.install(f"-i {url}/private", *pinned, within=None, **worker) == {"tax": "1.0 private"}
    for packages, words in [
        (pinned, "Hash mismatch"),
        (["--require-hashes", "tax==1.0"], "hash"),
        (["-e ."], "folder of the client"),
        ([f"-r {url}/more.txt"], "no file of the client"),
    ]:
        with pytest.raises(PackagesError, match=words):
            machines.install(*packages, within=None)


@pytest.mark.parametrize(
    ("line", "origin"),
    [
        ("--extra-index-url {url}/private --trusted-host 127.0.0.1", "2.0 private"),
        ("--only-binary :all: --prefer-binary \\\n  --index={url}/private", "2.0 private"),
        ("--no-index --find-links {wheels}", "4 folder"),
        ("--pre -f '{wheels}' --no-index", "4 folder"),
    ],
)
def test_each_option_of_a_line_holds(machines, url, tmp_path, line, origin):
    (wheels := tmp_path / "my - wheels").mkdir()
    wheel(wheels, "tax", "4", origin="folder")
    line = line.format(url=url, wheels=wheels)
    machines.write({"requirements.txt": f"{line}\n\ntax\n"})
    assert machines.install(within="requirements.txt") == {"tax": origin}


@pytest.mark.parametrize(
    "text",
    [
        "tax==1.\\\n0\n",
        "t\\\r\nax==1\\\\\r\n.0 \\\r\n  ; os_name != 'nt'\r\nlib\\",
        "# a comment \\\ntax\\\n# another\nlib \\\n\nsmall  # why\n",
        "-i http://127.0.0.1:1/pub\\\nlic \\\n--pre\ntax==1\\\n  .0",
    ],
)
def test_lines_are_joined_as_pip_joins_them(text):
    from pip._internal.req.req_file import preprocess

    assert local.logical_lines(text) == [line for _, line in preprocess(text)]


def test_a_requirements_file_may_have_a_suffix_in_capitals(machines, monkeypatch):
    machines.write({"requirements.TXT": "tax==1.\\\n0\n", "more.In": "tax==1.0"})
    monkeypatch.chdir(machines.client)
    for name in ("requirements.TXT", "more.In"):
        assert machines.install(name, within=None) == machines.install(within=name) == {"tax": "1.0 public"}


def test_an_extra_index_hides_the_releases_of_later_ones(machines, url):
    machines.write({"requirements.txt": f"--extra-index-url {url}/private\nplugin\n"})
    assert machines.install(within="requirements.txt")["tax"] == "2.0 private"
    machines.write({"uv.toml": {"index-strategy": "unsafe-best-match"}})
    assert machines.install(within="requirements.txt")["tax"] == "3.0 public"


def test_several_options_can_be_added_to_a_project(machines, url):
    machines.write({"pyproject.toml": project("shop", "tax")})
    assert machines.install(f"--trusted-host 127.0.0.1 -i {url}/private") == {"tax": "2.0 private"}
    assert "not used: --trusted-host 127.0.0.1" in machines.notes


@pytest.mark.parametrize(
    "line",
    [
        "--extra-index-url http://127.0.0.1:1/a http://127.0.0.1:1/b",
        "--extra-index-url http://127.0.0.1:1/a -r more.txt",
        "-r more.txt --no-index",
        "tax==1 -i http://127.0.0.1:1/a",
        "--no-index tax",
        "--no-index --user",
        "--pre --find-links",
        "-f 'wheels",
    ],
)
def test_a_line_of_which_pip_would_ignore_a_part_is_refused(machines, line):
    machines.write({"requirements.txt": line})
    with pytest.raises(ValueError, match=re.escape(repr(line))):
        request([], machines.client / "requirements.txt")
    # Other clients leave this to the worker.
    with pytest.raises(PackagesError, match=re.escape(repr(line))):
        machines.provide(json.dumps({"version": 2, "packages": [], "lines": [line]}))


def test_a_refused_line_is_shown_without_its_password():
    with pytest.raises(ValueError, match=r"'-i http://\*\*\*@127.0.0.1:1 tax'"):
        request(["-i http://me:secret@127.0.0.1:1 tax"], None)


@pytest.mark.parametrize("name", ["packages-1-locked.json", "packages-2.json"])
def test_stored_requests_are_installed(machines, url, name):
    found = machines.provide((STORED / name).read_text().replace("http://127.0.0.1:1", url))
    assert found == {"tax": "1.0 public", "lib": "2.0 public", "small": "1 public"}


def test_only_a_mere_list_has_the_version_that_stored_keys_contain(machines):
    machines.write({"pyproject.toml": project("shop")})
    assert request(["b  # why", "a"], None) == request(["a", "b"], None)
    assert json.loads(request(["a"], None))["version"] == 1
    file = wheel(machines.client, "a", "1")
    for arguments in (([], machines.client), (["a", "--refresh"], None), ([f"a @ {file.as_uri()}"], None)):
        assert json.loads(request(*arguments))["version"] == 2
