#!/usr/bin/env bash
# Checks formatting, lint and types, and stops at the first error. `dev/check.sh --fix` corrects some errors.
set -euo pipefail
cd "$(dirname "$0")/.."

swift_sources() { git ls-files --cached --others --exclude-standard '*.swift' | grep -v '/Generated/'; }
python_sources=(python bridge Tests examples benchmarks dev)

if [ "${1:-}" = --fix ]; then
    swift_sources | xargs swift format format --in-place --parallel
    .venv/bin/ruff format "${python_sources[@]}"
    .venv/bin/ruff check --fix "${python_sources[@]}"
fi
swift_sources | xargs swift format lint --strict --parallel
.venv/bin/ruff format --check "${python_sources[@]}"
.venv/bin/ruff check "${python_sources[@]}"
shellcheck --severity=warning --exclude=SC1007,SC2054 dev/*.sh .ci/run
.venv/bin/mypy
