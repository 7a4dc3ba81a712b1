"""Runs Celery's integration tests on Isthmus, and those that do not pass there on Celery's own worker.

It fails if a test passes only on Celery's worker, unless it is in `OF_CELERY`. The tests come from the sdist
of the installed release. They expect servers at usual ports, so each run has a network of its own.

The tests also expect the worker in their own process, so this folder passes on the executor's log and
signals, and replaces two helpers that use remote control.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
from collections import Counter
from importlib.metadata import version
from pathlib import Path
from xml.etree import ElementTree as ET

HERE = Path(__file__).resolve().parent
RELEASE = version("celery")
FOLDER = HERE.parents[1] / ".build" / "celery-suite" / RELEASE
#: Parts of the names of tests that need Celery's worker or broker, with what they use.
OF_CELERY = {
    "test_inspect.py::": "remote control",
    "test_beat_remote_control::": "remote control",
    "test_pidbox_reset_after_repeated_control_errors": "remote control",
}
#: As in the tests that name a limit.
TEST_SECONDS = 300
WITH_REDIS = """
ip link set lo up || exit 9
redis-server --bind 127.0.0.1 --save '' >/dev/null &
trap "kill $!" EXIT
"$@"
"""


def fetch() -> None:
    """Unpack only the tests, so that they use the installed Celery."""
    pip, name = [sys.executable, "-m", "pip", "-q"], f"celery-{RELEASE}"
    target = ["--upgrade", "--no-deps", "--target", FOLDER / "packages"]
    subprocess.run([*pip, "install", *target, "-r", HERE / "requirements.txt"], check=True)
    source = ["--no-deps", "--no-binary", "celery", f"celery=={RELEASE}"]
    subprocess.run([*pip, "download", "--dest", FOLDER, *source], check=True)
    members = [f"{name}/t", f"{name}/pyproject.toml"]
    subprocess.run(["tar", "xf", f"{name}.tar.gz", "--strip-components=1", *members], cwd=FOLDER, check=True)


def outcomes(report: Path) -> dict[str, str]:
    """By the name of each test. Of repeated runs, the last one counts."""
    found = {}
    for case in ET.parse(report).iter("testcase"):
        parts = f"{case.get('classname')}.".removeprefix("t.integration.").split(".")[:-1]
        name = "::".join([f"t/integration/{parts[0]}.py", *parts[1:], case.attrib["name"]])
        if not parts[0]:
            # The module could not be imported.
            name = case.attrib["name"].replace(".", "/") + ".py"
        tags = {child.tag for child in case}
        found[name] = (
            "failed" if tags & {"failure", "error"} else "skipped" if "skipped" in tags else "passed"
        )
    return found


def run(where: str, arguments: list[str]) -> dict[str, str]:
    report = FOLDER / f"{where}.xml"
    command = ["unshare", "--map-root-user", "--net", "sh", "-c", WITH_REDIS, "sh", sys.executable, "-m"]
    command += ["pytest", "-v", "--tb=line", "--disable-warnings", "--continue-on-collection-errors"]
    command += ["-p", "celery.contrib.pytest", f"--timeout={TEST_SECONDS}", f"--junitxml={report}"]
    environment = os.environ | {
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
        "PYTHONPATH": f"{HERE}:{FOLDER}:{FOLDER / 'packages'}",
        "TEST_BROKER": "redis://127.0.0.1",
        "TEST_BACKEND": "redis://127.0.0.1",
    }
    report.unlink(missing_ok=True)
    status = subprocess.run([*command, *arguments], cwd=FOLDER, env=environment, check=False).returncode
    if status not in (0, 1) or not report.exists():
        sys.exit(f"The tests could not run: status {status}. They need `unshare` and `ip`.")
    found = outcomes(report)
    print(f"On {where}: {dict(Counter(found.values()))}", flush=True)
    return found


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tests", nargs="*", default=["t/integration"], help="paths in the sdist")
    tests = parser.parse_args().tests
    if not (FOLDER / "t").exists():
        fetch()
    rest = tests
    # Some tests fail on what earlier ones have left in Redis, so both sides run the rest by themselves.
    for where in ("Isthmus", "Isthmus again"):
        ours = run(where, ["-p", "on_a_cluster", "--rerun-except", "NotSupported", *rest]) if rest else {}
        rest = [test for test, outcome in ours.items() if outcome != "passed"]
    only = [test for test, outcome in (run("Celery", rest) if rest else {}).items() if outcome == "passed"]
    reasons = {test: next((why for part, why in OF_CELERY.items() if part in test), None) for test in only}
    print(f"{len(only)} tests pass only on Celery's worker.")
    for test, reason in reasons.items():
        print(f"{test}: {f'uses {reason}' if reason else 'UNEXPECTED'}")
    sys.exit(not all(reasons.values()))


if __name__ == "__main__":
    main()
