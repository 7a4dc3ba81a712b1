#!/usr/bin/env bash
# Runs the tests in Swift and Python, after `dev/build-products.sh --all`. A failure does not keep the later
# ones from running. Arguments go to pytest.
#
#   PART=NAME     only this part of Tests/parts.txt; `dev/test.sh --check-part` only checks the name
#   SHUFFLE=SEED  shuffle the Python files, and the tests in each
#   LONG=1        the Python tests with the marker `long`, in place of all others
#   JOBS=N        the number of pytest's runners (default: two for each core, at most 12)
set -uo pipefail
cd "$(dirname "$0")/.." || exit 1

paths=(Tests bridge/tests python/tests) suites=('\w+')
if [ -n "${PART:-}" ]; then
    parts=$(grep -o '^[a-z]\+' Tests/parts.txt | uniq)
    if ! grep -qxF -- "$PART" <<<"$parts"; then
        echo "There is no part \"$PART\". These exist: ${parts//$'\n'/ }" >&2
        exit 2
    fi
    paths=() suites=()
    for entry in {Tests/Cluster,python/tests}/"$PART" $(sed -n "s/^$PART //p" Tests/parts.txt); do
        if [[ $entry != */* ]]; then
            suites+=("$entry")
        elif [ -e "$entry" ]; then
            paths+=("$entry")
        fi
    done
fi
[ "${1:-}" != --check-part ] || exit 0
length="not long"
[ -z "${LONG:-}" ] || length=long suites=()

logs=.build/test-logs
rm -rf "$logs" && mkdir -p "$logs"
export ISTHMUS_LEFT_OUT=$PWD/$logs/left-out
# Otherwise each of thousands of processes would compile the package again.
unset PYTHONDONTWRITEBYTECODE

# Tests with real processes wait for about half of their time. A runner takes up to 2 GB.
cores=$(nproc)
jobs=${JOBS:-$((cores < 6 ? 2 * cores : 12))}

# Runs a command with a log of that name. Tests interrupt programs, and Ctrl-C should end everything, but a
# shell ignores that signal for what it runs in the background.
step() {
    local name=$1 began=$SECONDS
    env --default-signal=INT "${@:2}" 2>&1 | tee "$logs/$name.log"
    local status=$?
    echo "$name: $((SECONDS - began)) s" >>"$logs/times"
    # These mean that pytest or Swift had no test for this step.
    case $name:$status in
    python*:5 | swift*:69) ;;
    *:0) touch "$logs/ran" ;;
    *) echo "Failed with status $status: $logs/$name.log" >>"$logs/failures" ;;
    esac
}

pytest=(.venv/bin/python -m pytest -q -p no:cacheprovider --durations 15)
# By default, the files with the most tests begin.
[ -z "${SHUFFLE:-}" ] || pytest+=(--random-order-seed "$SHUFFLE" --no-loadscope-reorder)
# Not through `swift test`, which locks the build folder. Not in parallel, because many tests drive the event
# loops of both peers and would block each other. The program leaves its process group, so `timeout` has to
# pass Ctrl-C on.
swift=(env NO_COLOR=1 timeout --foreground 1h .build/release/isthmusPackageTests.xctest
    --testing-library swift-testing --no-parallel)
chosen="($(IFS='|' && echo "${suites[*]}"))[./]"
clockless='(\w+Core|Broker|MonitorState|Simulation|Wire)Tests\.'

# The Swift tests without a real clock take the processor time that is left.
if [ ${#suites[@]} != 0 ]; then
    step swift nice -n 10 "${swift[@]}" --filter "^(?=$clockless)$chosen" >/dev/null &
fi
# First Ray, which gives up if its agents need over 15 s to start. Two of them would also pick the same ports.
if [ "${PART:-engines}" = engines ]; then
    step python-ray "${pytest[@]}" -m "starts_ray and $length" bridge/tests/backends "$@"
fi

# Then what load does no harm.
timed=()
if [ ${#paths[@]} != 0 ]; then
    step python "${pytest[@]}" -n "$jobs" -m "not timing and not starts_ray and $length" "${paths[@]}" "$@"
    # To collect the other files again would take longer than many a part.
    mapfile -t timed < <(grep -rlE --include 'test_*.py' 'mark\.timing' "${paths[@]}" | sort)
fi
wait

# Last what has short leases or upper bounds on time. These tests mostly wait.
if [ ${#suites[@]} != 0 ]; then
    step swift-timing "${swift[@]}" --filter "^(?!$clockless)$chosen" >/dev/null &
fi
if [ ${#timed[@]} != 0 ]; then
    step python-timing "${pytest[@]}" -n $(((jobs + 1) / 2)) -m "timing and $length" "${timed[@]}" "$@"
fi
wait

# The end of a long log is what gets read.
grep -ahsE -A3 '^✘|Fatal error|Test run with [1-9]' "$logs"/swift*.log
echo
cat "$logs/times"
[ -e "$logs/ran" ] || [ -e "$logs/failures" ] || echo "No test was chosen." >"$logs/failures"
if [ -e "$logs/failures" ]; then
    grep -ahE '^(FAILED|ERROR) |^✘ Test .* recorded an issue' "$logs"/*.log | cut -c1-400 >>"$logs/failures"
    [ -z "${SHUFFLE:-}" ] || echo "The order was that of SHUFFLE=$SHUFFLE." >>"$logs/failures"
    cat "$logs/failures"
else
    echo "All tests passed, in $SECONDS s."
fi
if [ -s "$ISTHMUS_LEFT_OUT" ]; then
    echo "Left out, and how to get it:"
    # Each step has counted its own tests.
    sed -E 's/ \([0-9]+ tests?\):/:/; s/^/  /' "$ISTHMUS_LEFT_OUT" | sort -u
fi
[ ! -e "$logs/failures" ]
