#!/usr/bin/env bash
# Runs all tests: those in Swift, short runs of the fuzzer and of the mutants, and those in Python. A failure
# does not keep the later ones from running. Arguments go to pytest.
#
# Tests with real processes wait for most of their time, so three sequences of them run side by side. The
# build of the Swift tests, the fuzzer and the simulator have no real clock, and take the processor time that
# is left.
set -uo pipefail
cd "$(dirname "$0")/.." || exit 1

logs=.build/test-logs
rm -rf "$logs" && mkdir "$logs"
check() { "$@" || echo "Failed: $*" >>"$logs/failures"; }

# Not through `swift test`, which locks the build folder. Not in parallel, because many tests drive the event
# loops of both peers and would block each other.
swift_tests=(env NO_COLOR=1 .build/release/isthmusPackageTests.xctest --testing-library swift-testing
    --no-parallel)
# Tests interrupt programs, and a shell ignores that signal for the commands that it runs in the background.
# pytest runs separately for each folder, because each folder adds its own helper modules to the import path.
pytest=(env --default-signal=INT .venv/bin/python -m pytest -q -p no:cacheprovider)

# Where PYTHONDONTWRITEBYTECODE is set, each of thousands of processes would compile the package again.
.venv/bin/python -m compileall -q python/src bridge/src

# Ctrl-C does not reach all commands in the background.
trap 'trap - INT; kill 0' INT
{
    check nice -n 10 dev/build-products.sh isthmusPackageTests
    touch "$logs/built"
    check nice -n 10 "${swift_tests[@]}" --filter SimulationTests
    check nice -n 10 dev/fuzz.sh --runs 200000
    check nice -n 10 dev/mutants.sh --sample
} >"$logs/simulated" 2>&1 &
{
    check "${pytest[@]}" python/tests "$@"
    check "${pytest[@]}" bridge/tests --ignore bridge/tests/backends "$@"
    until [ -e "$logs/built" ]; do sleep 1; done
    check "${swift_tests[@]}" --skip SimulationTests
} >"$logs/clients" 2>&1 &
# The tests that make network namespaces must stay in one sequence.
shared='Tests/Cluster/*/test_[a-d]*.py'
{
    check "${pytest[@]}" bridge/tests/backends "$@"
    # shellcheck disable=SC2086  # It is a pattern.
    check "${pytest[@]}" $shared "$@"
} >"$logs/engines" 2>&1 &
check "${pytest[@]}" Tests --ignore-glob "$shared" "$@" 2>&1 | tee "$logs/cluster"

echo "Waiting for the other tests; their output is in $logs."
wait
cat "$logs/simulated" "$logs/clients" "$logs/engines"
if [ -e "$logs/failures" ]; then
    cat "$logs/failures"
    # The end of a long log is what gets read.
    grep -ahE '^(FAILED|ERROR) |^✘ Test .* recorded an issue' "$logs"/* | cut -c1-400
    exit 1
fi
echo "All tests passed."
