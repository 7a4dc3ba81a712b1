"""Pools of two replicas with many callers: beside bare processes, and behind HTTP beside mosec.

ISTHMUS_BINARY chooses the cluster's program, and PYTHONPATH the Python sources.
"""

from __future__ import annotations

import argparse
import os
from collections.abc import Callable, Iterator
from dataclasses import replace
from importlib.util import find_spec
from pathlib import Path

from isthmus._client.embedded import find_binary

from ..rows import Row
from . import pools, rules, services
from .models import Empty, Layers, MiniLM, Model, Sleeping
from .turns import Settings

ROOT = Path(__file__).resolve().parents[2]
MEASUREMENTS: dict[str, tuple[Callable[[type[Model], Settings], Iterator[Row]], type[Model]]] = {
    "empty": (pools.measure, Empty),
    "layers": (pools.measure, Layers),
    "http": (services.measure_callers, Layers),
    "overload": (services.measure_overload, Layers),
    "overload-sleeping": (services.measure_overload, Sleeping),
    "http-minilm": (services.measure_callers, MiniLM),
    "overload-minilm": (services.measure_overload, MiniLM),
    "rules": (rules.measure, Layers),
    "rules-empty": (rules.measure, Empty),
    "rules-minilm": (rules.measure, MiniLM),
}
SIDES = ["swift", "python", "peer"]
#: Each process computes with one thread, and ONNX Runtime reports to nobody.
ENVIRONMENT = {"OMP_NUM_THREADS": "1", "OPENBLAS_NUM_THREADS": "1", "ORT_DISABLE_TELEMETRY": "1"}


def missing(model: type[Model], settings: Settings, *, is_http: bool) -> str | None:
    """What a measurement lacks, and how to get it."""
    program = settings.programs / (services.PROGRAM if is_http else "SwiftCallsBenchmark")
    if is_http and settings.sides == ["python"]:
        return "the HTTP services have only the sides swift and peer"
    if "swift" in settings.sides and not program.exists():
        return f"{program} is missing: run dev/build-products.sh {program.name}"
    if is_http and "peer" in settings.sides and not find_spec("mosec"):
        return "mosec is missing: run `make setup-bench`, and use .venv-bench/bin/python"
    if model is MiniLM and not all(map(find_spec, ["huggingface_hub", "onnxruntime", "tokenizers"])):
        return "MiniLM needs more packages: run `pip install -r benchmarks/serving/requirements.txt`"
    return None


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.serving", description=__doc__)
    parser.add_argument("measurements", nargs="+", choices=MEASUREMENTS)
    parser.add_argument("--callers", nargs="+", type=int, default=[1, 4, 32])
    parser.add_argument("--turns", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=0.7, help="of one turn")
    parser.add_argument("--sides", nargs="+", choices=SIDES, default=SIDES, help="run only these")
    parser.add_argument(
        "--waits", nargs="+", type=int, default=[0, 1, 2, 5, 10], help="mosec's max_wait_time to try, in ms"
    )
    parser.add_argument("--programs", type=Path, help="the Swift programs' folder; default: that of isthmus")
    options = parser.parse_args()
    if min(*options.callers, options.turns, options.seconds) <= 0:
        parser.error("--callers, --turns and --seconds must be positive")
    binary = Path(find_binary()).resolve()
    programs = options.programs or binary.parent
    settings = Settings(
        options.callers, options.turns, options.seconds, options.sides, options.waits, programs
    )
    chosen = [MEASUREMENTS[name] for name in options.measurements]
    for measure, model in chosen:
        needed = replace(settings, sides=["python"]) if measure is rules.measure else settings
        if problem := missing(model, needed, is_http=measure not in (pools.measure, rules.measure)):
            parser.error(problem)
    path = os.pathsep.join(filter(None, [os.environ.get("PYTHONPATH"), str(ROOT)]))
    os.environ |= ENVIRONMENT | {"PYTHONPATH": path, "ISTHMUS_BINARY": str(binary)}
    for measure, model in chosen:
        if model is MiniLM:
            MiniLM.files(download=True)
        for row in measure(model, settings):
            row.report()


if __name__ == "__main__":
    main()
