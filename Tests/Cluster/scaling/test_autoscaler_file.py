"""The file of --autoscale, and the traces of the benchmark."""

from __future__ import annotations

import re
import subprocess

import pytest
from kit.cluster import BINARY, RELEASE, ROOT

POOL = '[[pool]]\nname = "a"\nmax = 2\n'
RAY = f'cluster = "c"\n{POOL}provider = "ray"\n'
COMMAND = f'cluster = "c"\n{POOL}provider = "command"\nlist = ["true"]\nstop = ["true", "{{name}}"]\n'


@pytest.mark.parametrize(
    ("text", "line", "words"),
    [
        ("", 1, "[[pool]]"),
        ("\nurgency = 2\n" + POOL, 2, "from 0 to 1"),
        ('policy = "clever"\n' + POOL, 1, '"reactive", "predictive"'),
        ("signals = {demand = 0}\n" + POOL, 1, "weight above 0"),
        ('\n[[pool]]\nname = "a"', 2, "`max` is missing"),
        (POOL.replace('"a"', '"A b"'), 2, "small letters"),
        (POOL + "maximum = 3", 4, "unknown"),
        (POOL + "min = 3", 4, "from 0 to 2"),
        (POOL + "slots = 1.5", 4, "whole number"),
        (POOL + "resources = {gpus = 1}", 4, "called gpu"),
        (POOL + 'python = "/no/python"', 4, "no program"),
        (POOL + 'connect = "tcp://127.0.0.1:1"', 4, "--keys"),
        (POOL + 'worker_options = ["--fast"]', 4, "--fast"),
        (POOL + 'provider = "slurm"', 4, "cluster ="),
        (POOL + POOL, 5, "already"),
        ("budget = 1\n" + POOL + "min = 2\nprice = 1", 1, "minimums"),
        ("budget = 1\n" + POOL + "price = 2", 5, "never allow"),
        (COMMAND + 'start = "true {name}"', 8, "list of texts"),
        (COMMAND + 'start = ["true", "{nmae}"]', 8, "no placeholder {nmae}"),
        (COMMAND + 'start = ["true", "x {arguments}"]', 8, "of its own"),
        (COMMAND + 'start = ["true"]', 8, "which node"),
        (COMMAND + 'start = ["true", "{arguments}"]', 2, "`connect` is missing"),
        (RAY, 2, "address"),
        (RAY + 'address = "127.0.0.1:1"', 6, "ray://HOST:10001"),
        (RAY + 'address = "dask://127.0.0.1:1"', 6, "give ray://"),
        (RAY + 'address = "ray://127.0.0.1:1?gpus=1"', 6, "keys of the pool"),
        (RAY + 'address = "ray://127.0.0.1:1"\nworker_options = ["--fast"]', 5, "--fast"),
    ],
)
def test_a_mistake_is_refused_with_its_line(cluster, text, line, words):
    (file := cluster.directory / "scaling.toml").write_text(text)
    command = [BINARY, "scheduler", "--directory", cluster.directory, "--autoscale", file]
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=60)
    assert done.returncode != 0
    assert f"{file}:{line}: " in done.stderr
    assert words in done.stderr


@pytest.mark.parametrize(("titles", "values"), [("time;value", ";7"), ("time,in,out", ",1,2")])
def test_the_benchmark_replays_series_and_single_requests(tmp_path, titles, values):
    rows = [f"2024-02-29 23:{second // 60:02}:{second % 60:02}.5{values}" for second in range(0, 3600, 15)]
    (trace := tmp_path / "trace.csv").write_text("\r\n".join([titles, "", *rows]), encoding="utf-8-sig")
    table = subprocess.check_output([RELEASE / "ScalingBenchmark", trace, "--nodes", "2.5"], text=True)
    assert "| optimum without waiting | 3.0 | 1.0 | 0.0 | 3 |" in table
    assert table.count("| predictive, ") == table.count("| reactive ") == table.count("| fixed ") == 3


def test_the_examples_of_the_manual_are_valid_also_from_windows(tmp_path):
    # They only have to exist, because checking a file runs nothing.
    for tool in ("ssh", "kubectl", "sbatch", "squeue", "scancel", "python3"):
        (tmp_path / tool).symlink_to("/bin/false")
    examples = re.findall(r"```toml\n(.*?)```", (ROOT / "docs/deploy/scaling.md").read_text(), re.DOTALL)
    assert len(examples) >= 4
    for text in examples:
        (file := tmp_path / "scaling.toml").write_text(text, encoding="utf-8-sig", newline="\r\n")
        subprocess.run(
            [BINARY, "scaling", "--check", file], env={"PATH": str(tmp_path)}, check=True, timeout=60
        )
