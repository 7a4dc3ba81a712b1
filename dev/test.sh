#!/usr/bin/env bash
# Runs all tests: those in Swift, a limited run of the fuzzer, and those in Python. A failure does not keep
# the later ones from running. pytest runs separately for each folder, because each folder adds its own
# helper modules to the import path.
set -uo pipefail
cd "$(dirname "$0")/.." || exit 1

failed=()
check() { "$@" || failed+=("$*"); }

# Not in parallel, because many tests drive the event loops of both peers and would block each other.
swift_tests=(swift test -c release --skip-build --no-parallel)
nice -n 19 dev/fuzz.sh --runs 200000 >.build/fuzz.log 2>&1 &
check "${swift_tests[@]}" --skip SimulationTests
wait $! || failed+=(dev/fuzz.sh)
cat .build/fuzz.log

# The simulator uses one core and no real clock, and the first tests in Python mostly wait.
"${swift_tests[@]}" --filter SimulationTests >.build/simulator.log 2>&1 &

for folder in Tests bridge/tests python/tests; do
    # Tests interrupt programs. A shell that runs this in the background ignores the signal for all of them.
    check env --default-signal=INT .venv/bin/python -m pytest -q "$folder" "$@"
done
wait $! || failed+=(SimulationTests)
cat .build/simulator.log

if [ ${#failed[@]} -gt 0 ]; then
    printf 'Failed: %s\n' "${failed[@]}"
    exit 1
fi
echo "All tests passed."
