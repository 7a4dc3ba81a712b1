#!/usr/bin/env bash
# Builds and runs some Swift tests without optimisation, in .build/quick. An edit then compiles only its file
# and those that use it, instead of whole modules.
#
#   dev/quick.sh [TEST_TARGET...]   default: the tests of the cores
#
# FILTER=regex runs only the tests with matching names. Without it, five long suites are left out.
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

package=.build/quick
mkdir -p "$package"
# Tests read pages of the manual, and start programs of the virtual environment.
for name in Sources Tests benchmarks docs .venv; do ln -sfn "../../$name" "$package/$name"; done
manifest=$(cat Package.swift dev/subset.swift && echo "keepOnly([$(printf '"%s", ' "$@")])")
[ "$manifest" = "$(cat "$package/Package.swift" 2>/dev/null)" ] || echo "$manifest" >"$package/Package.swift"

swift build --package-path "$package" --build-tests -debug-info-format none
# Only the tests of the cores may run in parallel: the others drive event loops that would block each other.
options=(--testing-library swift-testing)
[ -v cores ] || options+=(--no-parallel)
if [ -n "${FILTER:-}" ]; then
    options+=(--filter "$FILTER")
else
    # These play up to millions of tasks, which takes minutes without optimisation. `make test` runs them.
    options+=(--skip '\.(BackendChange|BackendChoice|Fairness|Scale|FaultyLink)Tests/')
fi
exec "$package/.build/debug/isthmusPackageTests.xctest" "${options[@]}"
