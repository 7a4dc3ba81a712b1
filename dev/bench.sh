#!/usr/bin/env bash
# Runs the benchmarks with all engines and writes the results to docs/performance.md. If there are arguments,
# it passes them to `python -m benchmarks` and does not change the page.
set -euo pipefail
cd "$(dirname "$0")/.."

if [ ! -x .venv-bench/bin/python ]; then
    .venv/bin/python -m venv .venv-bench
fi
if [ benchmarks/requirements.txt -nt .venv-bench/.requirements-installed ]; then
    .venv-bench/bin/python -m pip install --quiet --disable-pip-version-check -r benchmarks/requirements.txt
    touch .venv-bench/.requirements-installed
fi
.venv-bench/bin/python -m pip install --quiet --disable-pip-version-check --no-deps --editable ./python
cp --no-dereference --remove-destination .venv/bin/redis-server .venv-bench/bin
if [ $# = 0 ]; then
    set -- --report docs/performance.md
    .venv-bench/bin/python -m benchmarks.transfers "$@"
    .venv-bench/bin/python -m benchmarks.durability "$@"
fi
exec .venv-bench/bin/python -m benchmarks "$@"
