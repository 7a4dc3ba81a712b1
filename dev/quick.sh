#!/usr/bin/env bash
# Runs some Swift tests on the quick build, and builds only what they need.
#
#   dev/quick.sh [TEST_TARGET...]   default: the tests of the cores
#
# FILTER=regex runs only the tests with matching names. Without it, the suites that Tests/quick.txt excludes
# are left out.
set -euo pipefail
cd "$(dirname "$0")/.."

if [ $# = 0 ]; then
    mapfile -t cores < <(basename -a Tests/Swift/*/*CoreTests)
    set -- "${cores[@]}" ObjectStoreTests BrokerTests
fi
for target in "$@"; do
    grep -q "\"$target\"" Package.swift && [[ $target = *Tests ]] && continue
    echo "dev/quick.sh: there is no test target $target. These exist:" >&2
    basename -a Tests/Swift/*/* >&2
    exit 2
done

# The tests of the client start a cluster.
programs=()
[[ $* != *IsthmusTests* ]] || programs=(isthmus-local isthmus-executor TestFunctions)
dev/build-products.sh --quick "${programs[@]}" "$@"
export ISTHMUS_BINARY=$PWD/.build/quick/debug/isthmus-local
# Only the tests of the cores may run in parallel: the others drive event loops that would block each other.
options=(--testing-library swift-testing)
[ -v cores ] || options+=(--no-parallel)
if [ -n "${FILTER:-}" ]; then
    options+=(--filter "$FILTER")
else
    options+=(--skip "^($(grep -oP '(^|\s)-\K\w+\.\w+' Tests/quick.txt | paste -sd '|'))")
fi
exec .build/quick/debug/isthmusPackageTests.xctest "${options[@]}"
