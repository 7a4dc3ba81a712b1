"""Runs the tests of each integration on the oldest versions in `isthmus_bridge.oldest`.

    .venv/bin/python dev/oldest.py [--install] [NAME...] [-- ARGUMENTS OF PYTEST]

Each integration gets an environment in .venv/oldest with its old libraries. All else comes from .venv.
"""

from __future__ import annotations

import argparse
import os
import shlex
import subprocess
import sys
import sysconfig
import venv
from pathlib import Path
from typing import NamedTuple

from isthmus_bridge.oldest import OLDEST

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
        "cloudpickle pyzmq tqdm",
        "python/tests/client/test_by_value.py python/tests/client/test_watching.py "
        "python/tests/programs/test_children.py python/tests/transport",
    ),
    "optuna": Integration("optuna", "python/tests/ml/test_ml_optuna.py"),
    "joblib": Integration("joblib", "python/tests/ml/test_ml_joblib.py"),
    "xgboost": Integration("xgboost", f"{TRAINING} -k xgboost"),
    "torch": Integration("torch", f"{TRAINING} -k pytorch"),
    "redis": Integration("redis", "Tests/Cluster/broker/test_redis_broker.py"),
    "dask": Integration(
        "dask distributed",
        f"python/tests/dask/test_collections.py python/tests/dask/test_dask_shuffle.py {ENGINES} -k dask",
        "pandas==2.2.3",
    ),
    "celery": Integration("celery redis", f"{ENGINES} -k celery"),
    "ray": Integration("ray", f"{ENGINES} -m starts_ray"),
    "graph-viz": Integration(
        "numpy pyarrow pillow cmap xstatic-leaflet",
        "python/tests/graph python/tests/viz",
        "pandas==2.2.3 scipy==1.15.3 xarray==2025.6.1",
    ),
}


def install(name: str) -> Path | None:
    """The Python of the integration's environment; None if pip has failed."""
    libraries, _, companions = INTEGRATIONS[name]
    pins = [f"{library}=={OLDEST[library]}" for library in libraries.split()] + companions.split()
    folder = Path(sys.prefix, "oldest", name)
    python, stamp = folder / "bin/python", folder / ".complete"
    if stamp.exists() and stamp.read_text().split() == pins:
        return python
    print(f"Installing {' '.join(pins)} into {folder}", flush=True)
    venv.create(folder, clear=True, symlinks=True)
    # Unlike PYTHONPATH, this also holds for programs that tests start with variables of their own.
    shared = Path(sysconfig.get_path("purelib"))
    link = folder / shared.relative_to(sys.prefix) / "shared.pth"
    link.write_text(f"import site; site.addsitedir({str(shared)!r})\n")
    if subprocess.call([python, "-m", "pip", "install", "-q", "--no-compile", "--no-warn-conflicts", *pins]):
        return None
    for program in Path(sys.prefix, "bin").iterdir():
        if not os.path.lexists(own := folder / "bin" / program.name):
            own.symlink_to(program)
    stamp.write_text(" ".join(pins))
    return python


def passes(name: str, python: Path, more: list[str]) -> bool:
    print(f"Testing {name}", flush=True)
    # Old libraries use what newer ones have deprecated.
    pytest = ["-m", "pytest", "-q", "-p", "no:cacheprovider", "-W", "ignore::DeprecationWarning"]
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
