#!/usr/bin/env bash
# Runs all tests: those in Swift, a limited run of the fuzzer, and those in Python. A failure does not keep
# the later ones from running.
set -uo pipefail
cd "$(dirname "$0")/.." || exit 1

failed=()
check() { "$@" || failed+=("$*"); }

# Runs a command in the background. `collect` waits for it, and prints its output.
declare -A jobs_by_name
start() {
    "${@:2}" >".build/$1.log" 2>&1 &
    jobs_by_name[$1]=$!
}
collect() {
    wait "${jobs_by_name[$1]}" || failed+=("$1")
    cat ".build/$1.log"
}

# Not in parallel, because many tests drive the event loops of both peers and would block each other.
swift_tests=(swift test -c release --skip-build --no-parallel)
# Tests interrupt programs. A shell ignores the signal for all commands that it runs in the background.
# pytest runs separately for each folder, because each folder adds its own helper modules to the import path.
pytest=(env --default-signal=INT .venv/bin/python -m pytest -q -p no:cacheprovider)

start fuzzer dev/fuzz.sh --runs 200000
check "${swift_tests[@]}" --skip SimulationTests
collect fuzzer

# The simulator has no real clock, so it uses the time that the other tests leave.
start simulator nice -n 19 "${swift_tests[@]}" --filter SimulationTests

# These two wait for other processes most of the time.
start python-tests "${pytest[@]}" python/tests "$@"
check "${pytest[@]}" Tests "$@"
collect python-tests

check "${pytest[@]}" bridge/tests "$@"
collect simulator

if [ ${#failed[@]} -gt 0 ]; then
    printf 'Failed: %s\n' "${failed[@]}"
    exit 1
fi
echo "All tests passed."
