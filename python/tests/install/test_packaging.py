"""Each way to install the package builds or finds the executables, or says at once what is missing.

The tests work on a copy of the repository, with small executables, because building the real ones takes many
minutes and packaging them takes one.
"""

from __future__ import annotations

import json
import os
import platform
import shutil
import subprocess
import sys
import tarfile
import zipfile
from email import message_from_bytes
from pathlib import Path

import pytest
from client_support import ROOT

import isthmus

NAMES = ["isthmus", "isthmus-executor", "isthmus-simulator"]
KERNELS = "libisthmus-kernels.so"
INFO = f"isthmus-{isthmus.__version__}.dist-info"
PIP = [sys.executable, "-m", "pip", "--disable-pip-version-check"]
OFFLINE = ["--no-deps", "--no-index", "--no-build-isolation", "--no-cache-dir"]

USES_ZEROMQ = """
#include <stdio.h>
#include <zmq.h>
int main(void) { return puts(zmq_has("curve") ? "encrypted" : "plain") < 0; }
"""
NEEDS_GLIBC_2_35 = """
#include <sys/epoll.h>
int main(void) { return epoll_pwait2(0, 0, 0, 0, 0); }
"""
BUILD_SCRIPT = f"""
mkdir -p .build/release
for name; do cp /bin/true ".build/release/${{name/isthmus-kernels/{KERNELS}}}"; done
"""


def run(*command: object, **variables: object) -> subprocess.CompletedProcess[str]:
    environment = {name: value for name, value in os.environ.items() if name != "ISTHMUS_BINARY"}
    return subprocess.run(
        [str(part) for part in command],
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
        env=environment | {name: str(value) for name, value in variables.items()},
    )


def succeed(*command: object, **variables: object) -> str:
    done = run(*command, **variables)
    assert done.returncode == 0, done.stdout
    return done.stdout


def script(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.unlink(missing_ok=True)
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)


def compiled(folder: Path, source: str) -> Path:
    command = ["clang", "-x", "c", "-", "-lzmq", "-o", folder / "isthmus"]
    subprocess.run(command, input=source, text=True, check=True)
    for name in NAMES[1:]:
        shutil.copy(folder / "isthmus", folder / name)
    command = ["clang", "-x", "c", "-", "-shared", "-o", folder / KERNELS]
    subprocess.run(command, input="int kernel;", text=True, check=True)
    return folder / "isthmus"


@pytest.fixture
def repository(tmp_path: Path) -> Path:
    """What the Python package is made of. Its build script makes the executables at once."""
    copy = tmp_path / "repository"
    for name in ("python", "bridge/src"):
        shutil.copytree(
            ROOT / name, copy / name, ignore=shutil.ignore_patterns("__pycache__", "tests", "bin")
        )
    for name in ("pyproject.toml", "LICENSE"):
        shutil.copy(ROOT / name, copy)
    script(copy / "dev" / "build-products.sh", BUILD_SCRIPT)
    return copy


@pytest.fixture
def without_swift(tmp_path: Path) -> Path:
    """A folder to be the whole PATH."""
    folder = tmp_path / "tools"
    folder.mkdir()
    for name in ("bash", "mkdir", "cp"):
        (folder / name).symlink_to(str(shutil.which(name)))
    return folder


def wheel_of(source: object, folder: Path, **variables: object) -> dict[str, bytes]:
    succeed(*PIP, "wheel", *OFFLINE, "--wheel-dir", folder / "wheels", source, **variables)
    (wheel,) = (folder / "wheels").glob(f"isthmus-*-py3-none-linux_{platform.machine()}.whl")
    with zipfile.ZipFile(wheel) as archive:
        assert len(archive.namelist()) == len(set(archive.namelist()))
        return {name: archive.read(name) for name in archive.namelist()}


def refusal(repository: Path, **variables: object) -> str:
    done = run(*PIP, "wheel", *OFFLINE, "--wheel-dir", repository / "dist", repository, **variables)
    assert done.returncode != 0
    assert "Traceback" not in done.stdout
    assert not (repository / ".build").exists()
    return done.stdout


def sdist_of(folder: Path, out: Path) -> Path:
    code = "import sys; from isthmus_build import backend; backend.build_sdist(sys.argv[1])"
    subprocess.run([sys.executable, "-c", code, out], cwd=folder / "python", check=True)
    (sdist,) = out.glob("isthmus-*.tar.gz")
    return sdist


@pytest.mark.parametrize("way", ["git", "git with subdirectory", "sdist"])
@pytest.mark.long_cases("git")
def test_each_source_gives_a_whole_wheel(repository: Path, tmp_path: Path, way: str) -> None:
    if way == "sdist":
        source = str(sdist_of(repository, tmp_path))
    else:
        git = ["git", "-C", repository, "-c", "user.name=test", "-c", "user.email=test@example.org"]
        for arguments in (["init"], ["add", "."], ["commit", "--no-gpg-sign", "-m", "All"]):
            succeed(*git, *arguments)
        source = f"git+file://{repository}" + "#subdirectory=python" * (way != "git")
    files = wheel_of(source, tmp_path)
    shipped = {name for name in files if name.startswith("isthmus/bin/")}
    assert shipped == {f"isthmus/bin/{name}" for name in (*NAMES, KERNELS)}
    assert {"isthmus/client.py", "isthmus_bridge/executors/main_loop.py", f"{INFO}/licenses/LICENSE"} <= set(
        files
    )
    assert f"isthmus-{isthmus.__version__}.data/scripts/isthmus" in files
    page = {path.name for path in (ROOT / "python/src/isthmus/viz/_tiles/page").iterdir()}
    assert {f"isthmus/viz/_tiles/page/{name}" for name in page | {"index.html"}} <= set(files)
    assert b"isthmus-graph = isthmus.graph._command.main:main" in files[f"{INFO}/entry_points.txt"]
    metadata = message_from_bytes(files[f"{INFO}/METADATA"])
    extras = [
        "celery",
        "dask",
        "graph",
        "joblib",
        "optuna",
        "otel",
        "packages",
        "progress",
        "ray",
        "redis",
        "urls",
        "viz",
    ]
    assert metadata.get_all("Provides-Extra") == extras


def test_the_sdist_has_all_that_swift_needs(tmp_path: Path) -> None:
    with tarfile.open(sdist_of(ROOT, tmp_path)) as archive:
        names = {name.partition("/")[2] for name in archive.getnames()}
    needed = succeed(
        "git", "-C", ROOT, "ls-files", "*.swift", "*.c", "*.h", "*.modulemap", "dev"
    ).splitlines()
    assert {"Package.swift", "dev/build-products.sh"} <= names
    assert [name for name in needed if name not in names and (ROOT / name).is_file()] == []
    assert [name for name in names if ".build/" in name or name.startswith("python/src/isthmus/bin")] == []


def test_without_swift_the_build_says_where_to_get_it(repository: Path, without_swift: Path) -> None:
    words = refusal(repository, PATH=without_swift)
    assert "there is no `swift` on PATH" in words
    assert "https://swift.org/install" in words


@pytest.mark.parametrize(
    ("answer", "words"),
    [("Swift version 5.10.1", "5.10, which is too old"), ("python-swiftclient 4.1", "not a working Swift")],
)
def test_another_swift_is_refused(repository: Path, without_swift: Path, answer: str, words: str) -> None:
    script(without_swift / "swift", f"echo {answer}")
    assert words in refusal(repository, PATH=without_swift)


def test_without_libzmq_the_build_names_its_package(repository: Path, tmp_path: Path) -> None:
    (tmp_path / "zmq.h").write_text("#error there is no libzmq\n")
    assert "apt-get install libzmq3-dev" in refusal(repository, CPATH=tmp_path)


def test_a_python_that_is_too_new_is_refused_before_the_build(repository: Path) -> None:
    own, file = f"3.{sys.version_info.minor}", repository / "pyproject.toml"
    file.write_text(file.read_text().replace('">=3.10,<3.15"', f'"<{own}"'))
    assert f"Python {own} is not supported" in refusal(repository)


def test_a_failed_build_shows_its_messages(repository: Path) -> None:
    script(repository / "dev" / "build-products.sh", "echo the disk is full; exit 1")
    assert "the disk is full" in refusal(repository)


def test_named_executables_need_no_swift(repository: Path, without_swift: Path, tmp_path: Path) -> None:
    variables = {"PATH": without_swift, "ISTHMUS_BINARY": compiled(tmp_path, USES_ZEROMQ)}
    # Only graphs need the kernels.
    (tmp_path / KERNELS).unlink()
    files = wheel_of(repository, tmp_path, **variables)
    assert files["isthmus/bin/isthmus"] == (tmp_path / "isthmus").read_bytes()
    (tmp_path / "isthmus-executor").unlink()
    assert f"there is no {tmp_path / 'isthmus-executor'}" in refusal(repository, **variables)


def test_the_quick_build_is_not_installed(repository: Path, tmp_path: Path) -> None:
    assert "names the quick build" in refusal(repository, ISTHMUS_BINARY=tmp_path / "isthmus-local")


@pytest.mark.long
def test_an_editable_install_follows_the_repository(
    repository: Path, without_swift: Path, tmp_path: Path
) -> None:
    succeed(sys.executable, "-m", "venv", "--without-pip", tmp_path / "venv")
    python = tmp_path / "venv" / "bin" / "python"
    # The new environment borrows pip and hatchling. Only `site` reads the .pth files of a folder.
    borrowed = {"PYTHONPATH": Path(pytest.__file__).parents[1], "PATH": without_swift}
    succeed(
        python, *PIP[1:], "install", *OFFLINE, "--ignore-installed", "-e", repository / "python", **borrowed
    )
    assert not (repository / ".build").exists()
    command = python.with_name("isthmus")
    assert "`make build`" in run(command).stdout

    built = repository / ".build" / "release" / "isthmus"
    script(built, 'echo "$1 $ISTHMUS_PYTHON"')
    assert succeed(command, "up", VIRTUAL_ENV="") == f"up {python}\n"
    code = (
        "import json, os, isthmus_bridge; from isthmus._client.embedded import find_binary; "
        "print(json.dumps([isthmus_bridge.__file__, os.path.realpath(find_binary())]))"
    )
    found = json.loads(succeed(python, "-c", code, **borrowed))
    assert found == [str(repository / "bridge/src/isthmus_bridge/__init__.py"), str(built)]

    # The link to the build stays out of what is distributed, also without a .gitignore.
    with tarfile.open(sdist_of(repository, tmp_path)) as archive:
        assert [name for name in archive.getnames() if "bin" in Path(name).parts] == []
    files = wheel_of(repository / "python", tmp_path)
    assert files["isthmus/bin/isthmus"].startswith(b"\x7fELF")


def test_a_wheel_for_other_machines_is_complete(tmp_path: Path) -> None:
    """`auditwheel` accepts the wheel, an executable in it uses the libraries in it, and it has licenses."""
    succeed(ROOT / "dev" / "wheel.sh", OUT=tmp_path, ISTHMUS_BINARY=compiled(tmp_path, USES_ZEROMQ))
    (wheel,) = tmp_path.glob(f"isthmus-*-none-manylinux_2_34_{platform.machine()}.whl")
    with zipfile.ZipFile(wheel) as archive:
        archive.extractall(tmp_path / "wheel")
    binary = tmp_path / "wheel" / "isthmus" / "bin" / "isthmus"
    binary.chmod(0o755)
    assert succeed(binary) == "encrypted\n"
    assert binary.with_name(KERNELS).is_file()
    loaded = succeed("ldd", binary)
    for line in loaded.splitlines():
        own = "libzmq" in line or "libsodium" in line
        assert not own or f"{binary.parent}/../../isthmus.libs/" in line
    assert "libzmq" in loaded

    texts = tmp_path / "wheel" / INFO / "licenses" / "third-party"
    for name, words in {
        "LICENSE.zeromq.txt": "Mozilla Public License",
        "LICENSE.libsodium.txt": "ISC License",
        "LICENSE.openssl.txt": "The OpenSSL Project Authors",
        "Swift.txt": "Runtime Library Exception",
        "ICU.txt": "UNICODE LICENSE",
        "GCC-exception-3.1.txt": "GCC RUNTIME LIBRARY EXCEPTION",
        "grpc-swift-2/NOTICES.txt": "gRPC",
        "swift-nio/Sources/CNIOLLHTTP/LICENSE": "MIT License",
        "swift-nio/C-NOTICES.txt": "WIDE Project",
        "swift-nio-ssl/C-NOTICES.txt": "The BoringSSL Authors",
    }.items():
        assert words in (texts / name).read_text(), name
    for checkout in (ROOT / ".build" / "checkouts").iterdir():
        assert list((texts / checkout.name).glob("LICENSE*")), checkout.name


def test_a_wheel_for_other_machines_needs_all_licenses(repository: Path, tmp_path: Path) -> None:
    variables = {"ISTHMUS_BINARY": compiled(tmp_path, USES_ZEROMQ), "ISTHMUS_BUNDLED_LICENSES": tmp_path}
    assert "No license text was found for the Swift packages" in refusal(repository, **variables)


def test_a_wheel_that_needs_a_newer_glibc_is_refused(tmp_path: Path) -> None:
    done = run(ROOT / "dev" / "wheel.sh", OUT=tmp_path, ISTHMUS_BINARY=compiled(tmp_path, NEEDS_GLIBC_2_35))
    assert done.returncode != 0
    assert "a newer system than one with glibc 2.34" in done.stdout
    assert "GLIBC_2.35" in done.stdout
    assert not list(tmp_path.glob("*.whl"))
