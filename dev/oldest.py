"""Runs the tests of each integration on the oldest versions in `isthmus_bridge.base.oldest`.

    .venv/bin/python dev/oldest.py [--install] [NAME...] [-- ARGUMENTS OF PYTEST]

Each integration gets an environment in .venv/oldest with its old libraries. All else comes from .venv.
It needs Python 3.10 or 3.11, and about 7 GB, mostly for PyTorch. To add a library, list it here, in
`isthmus_bridge.base.oldest` and under "Extras" in docs/install.md.
"""

from __future__ import annotations

import argparse
import shlex
import signal
import subprocess
import sys
import sysconfig
import venv
from pathlib import Path
from typing import NamedTuple

from isthmus_bridge.base.oldest import OLDEST

ROOT = Path(__file__).resolve().parents[1]
#: Several of the old versions have no wheels for a later one.
PYTHON_MAX = (3, 11)


class Integration(NamedTuple):
    libraries: str
    #: Arguments of pytest.
    tests: str
    #: Packages whose versions in .venv do not work with the old libraries.
    companions: str = ""


TRAINING = "python/tests/ml/test_ml_gangs_training.py"
ENGINES = "bridge/tests/backends/test_contract.py bridge/tests/backends/test_native_features.py"
INTEGRATIONS = {
    "client": Integration(
        "cloudpickle cryptography pyzmq tqdm",
        "python/tests/values/test_by_value.py python/tests/client/test_watching.py "
        "python/tests/client/test_children.py python/tests/transport "
        "python/tests/protocol/test_session.py python/tests/protocol/test_wire.py "
        "python/tests/session/test_epochs.py "
        "Tests/Cluster/transport/test_client_chunk_port.py",
    ),
    "packages": Integration("tomli tomli-w uv", "Tests/Cluster/client/test_packages.py"),
    "optuna": Integration("optuna", "python/tests/ml/test_ml_optuna.py"),
    "otel": Integration(
        "opentelemetry-exporter-otlp-proto-http opentelemetry-sdk",
        "Tests/Cluster/client/test_tracing.py",
        "protobuf<6",
    ),
    "joblib": Integration("joblib", "python/tests/ml/test_ml_joblib.py"),
    "xgboost": Integration("xgboost", f"{TRAINING} -k xgboost"),
    "torch": Integration("torch", f"{TRAINING} -k pytorch"),
    "redis": Integration("redis", "Tests/Cluster/broker/test_redis_broker.py"),
    "dask": Integration(
        "dask distributed",
        "python/tests/engines/dask/test_collections.py python/tests/engines/dask/test_dask_shuffle.py "
        f"{ENGINES} -k dask",
        "pandas==2.2.3",
    ),
    "celery": Integration("celery redis", f"{ENGINES} -k celery", "kombu==5.2.3"),
    "ray": Integration("ray", f"{ENGINES} -m 'starts_ray and (long or not long)'"),
    "graph-viz": Integration(
        "numpy pyarrow networkx openpyxl defusedxml pillow cmap xstatic-leaflet fsspec",
        "python/tests/graph python/tests/viz Tests/Cluster/hosts/test_urls.py",
        "pandas==2.2.3 scipy==1.15.3 xarray==2025.6.1",
    ),
}

#: A run whose executors have the new libraries would pass, and show nothing.
CHECK = """
import sys, isthmus
from importlib.metadata import version
from isthmus_bridge.base.oldest import OLDEST, numbers
with isthmus.Client(slots=1) as client:
    for name in sys.argv[1:]:
        print("Executors have", name, found := client.submit(version, name).result())
        assert numbers(found) == numbers(OLDEST[name])
"""


def install(name: str) -> Path | None:
    """The Python of the integration's environment; None if pip has failed."""
    libraries, _, companions = INTEGRATIONS[name]
    pins = [f"{library}=={OLDEST[library]}" for library in libraries.split()] + companions.split()
    folder = Path(sys.prefix, "oldest", name)
    python, stamp = folder / "bin/python", folder / ".complete"
    shared = Path(sysconfig.get_path("purelib"))
    packages = folder / shared.relative_to(sys.prefix)
    if not stamp.exists() or stamp.read_text().split() != pins:
        print(f"Installing {' '.join(pins)} into {folder}", flush=True)
        venv.create(folder, clear=True, symlinks=True)
        # pip counts what it finds this way as installed, and never removes it.
        (packages / "shared.pth").write_text(f"{shared}\n")
        pip = ["-m", "pip", "install", "-q", "--no-compile", "--no-warn-conflicts"]
        if subprocess.call([python, *pip, *pins]):
            return None
        (packages / "shared.pth").unlink()
        stamp.write_text(" ".join(pins))
    link_the_rest(shared, packages)
    link_the_rest(Path(sys.prefix, "bin"), folder / "bin")
    return python


def link_the_rest(shared: Path, own: Path) -> None:
    """With one folder of packages, no order of the import path can give a process the new libraries."""

    def key(path: Path) -> str:
        return path.name.lower().partition("-")[0] + "-" if path.suffix == ".dist-info" else path.name

    for path in own.iterdir():
        if not path.exists():
            path.unlink()
    present = {"__pycache__", *map(key, own.iterdir())}
    for path in shared.iterdir():
        if key(path) not in present:
            (own / path.name).symlink_to(path)


def passes(name: str, python: Path, more: list[str]) -> bool:
    print(f"Testing {name}", flush=True)
    if subprocess.call([python, "-c", CHECK, *INTEGRATIONS[name].libraries.split()]):
        return False
    # Old libraries use what newer ones have deprecated.
    pytest = ["-m", "pytest", "-q", "-p", "no:cacheprovider", "-W", "ignore::DeprecationWarning"]
    # Unless the marker is named, the long tests are left out.
    pytest += ["-m", "long or not long"]
    return subprocess.call([python, *pytest, *shlex.split(INTEGRATIONS[name].tests), *more], cwd=ROOT) == 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"default: {' '.join(INTEGRATIONS)}")
    parser.add_argument("--install", action="store_true", help="only make the environments")
    end = [*sys.argv, "--"].index("--")
    asked = parser.parse_args(sys.argv[1:end])
    if unknown := [name for name in asked.names if name not in INTEGRATIONS]:
        parser.error(f"there is no integration {unknown[0]!r}. These exist: {' '.join(INTEGRATIONS)}")
    if sys.version_info[:2] > PYTHON_MAX:
        parser.error("the old versions need Python 3.10 or 3.11: remove .venv, and set PYTHON=python3.11")
    # Tests interrupt programs, but a shell ignores that signal for what it runs in the background.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    failed = []
    for name in asked.names or INTEGRATIONS:
        python = install(name)
        if python is None or not (asked.install or passes(name, python, sys.argv[end + 1 :])):
            failed.append(name)
    if failed:
        print(f"Failed on the oldest versions: {' '.join(failed)}")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
