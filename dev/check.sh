#!/usr/bin/env bash
# Checks formatting, lint and types, and stops at the first error. `dev/check.sh --fix` corrects some errors.
# `--shell` checks only the shell scripts.
set -euo pipefail
cd "$(dirname "$0")/.."

swift_sources() { git ls-files --cached --others --exclude-standard '*.swift' | grep -v '/Generated/'; }
python_sources=(python bridge Tests examples benchmarks dev)
pages=(Sources/Operations/Dashboard/Page python/src/isthmus/viz/_tiles/page)
check_page() { DENO_NO_UPDATE_CHECK=1 .venv/bin/deno "$@" "${pages[@]}"; }
check_shell() { shellcheck --severity=warning --exclude=SC1007,SC2054 dev/*.sh .devcontainer/*.sh .ci/run; }

if [ "${1:-}" = --shell ]; then
    check_shell
    exit
elif [ "${1:-}" = --fix ]; then
    swift_sources | xargs swift format format --in-place --parallel
    .venv/bin/ruff format "${python_sources[@]}"
    .venv/bin/ruff check --fix "${python_sources[@]}"
    check_page fmt --line-width 110
fi
swift_sources | xargs swift format lint --strict --parallel
.venv/bin/ruff format --check "${python_sources[@]}"
.venv/bin/ruff check "${python_sources[@]}"
check_page fmt --line-width 110 --check
check_page lint
if command -v shellcheck >/dev/null; then check_shell; else echo "Left out: shellcheck is not installed."; fi
.venv/bin/mypy
# A client may be a Mac.
.venv/bin/mypy --platform darwin --cache-dir .mypy_cache/darwin python/src bridge/src
