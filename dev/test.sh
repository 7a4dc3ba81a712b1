#!/usr/bin/env bash
# Runs the tests in Swift and Python. A failure does not keep the later ones from running.
#
#   dev/test.sh quick [PYTEST_ARGUMENT...]   the tests of Tests/quick.txt, on the quick build
#   dev/test.sh full [PYTEST_ARGUMENT...]    all other tests, on the optimised build
#   dev/test.sh SUITE --build                builds what these tests need
#   dev/test.sh SUITE --check-part           only checks PART
#
#   PART=NAME     only this part of Tests/parts.txt
#   SHUFFLE=SEED  shuffle the Python files, and the tests in each
#   LONG=1        the Python tests with the marker `long`, in place of all others
#   JOBS=N        the number of pytest's runners (default: two for each core, at most 12)
set -uo pipefail
cd "$(dirname "$0")/.." || exit 1

suite=${1:-}
shift
case $suite in
quick)
    build=(--quick isthmus-local isthmus-executor DemoFunctions TestFunctions RandomPrograms)
    products=.build/quick/debug
    export ISTHMUS_TEST_BUILD=quick
    [ -z "${LONG:-}" ] || { echo "The long tests need the whole build: make test-full LONG=1" >&2 && exit 2; }
    ;;
full)
    build=(--programs) products=.build/release
    export ISTHMUS_TEST_BUILD=release
    ;;
*) echo "Usage: dev/test.sh quick|full [PYTEST_ARGUMENT...]" >&2 && exit 2 ;;
esac
paths=() targets=() chosen=
# shellcheck source=dev/test-selection.sh
source dev/test-selection.sh
case ${1:-} in
--check-part) exit 0 ;;
--build)
    mkdir -p .build
    # .ci/run begins a build early.
    exec flock ".build/$suite.lock" dev/build-products.sh "${build[@]}" "${targets[@]}"
    ;;
esac
[ "$suite" = full ] || export ISTHMUS_BINARY=$PWD/$products/isthmus-local
[ -z "${LONG:-}" ] && length="not long" || length=long

logs=.build/test-logs/$suite
rm -rf "$logs" && mkdir -p "$logs"
export ISTHMUS_LEFT_OUT=$PWD/$logs/left-out ISTHMUS_TEST_TIMES=$PWD/$logs/cpu-by-test
# Otherwise each of thousands of processes would compile the package again.
unset PYTHONDONTWRITEBYTECODE

# Tests with real processes wait for about half of their time. A runner takes up to 2 GB.
cores=$(nproc)
jobs=${JOBS:-$((cores < 6 ? 2 * cores : 12))}

# Runs a command with a log of that name. Tests interrupt programs, and Ctrl-C should end everything, but a
# shell ignores that signal for what it runs in the background.
step() {
    local name=$1 began=$SECONDS
    echo "Running $name, with the log $logs/$name.log" >&2
    # Not through a pipe, which a process that a test has left behind would keep open for ever.
    : >"$logs/$name.log"
    env --default-signal=INT "${@:2}" <&0 >>"$logs/$name.log" 2>&1 &
    tail --pid $! --sleep-interval 0.2 --lines +1 --follow "$logs/$name.log"
    wait $!
    local status=$?
    echo "$name: $((SECONDS - began)) s" >>"$logs/times"
    # These mean that pytest or Swift had no test for this step.
    case $name:$status in
    python*:5 | swift*:69) ;;
    swift*:124) echo "This did not end: $(grep -a '^◇' "$logs/$name.log" | tail -n 1)" >>"$logs/failures" ;;
    *:0) touch "$logs/ran" ;;
    *) echo "Failed with status $status: $logs/$name.log" >>"$logs/failures" ;;
    esac
}

pytest=(.venv/bin/python -m pytest -q -p no:cacheprovider --suite "$suite")
# By default, the files with the most tests begin.
[ -z "${SHUFFLE:-}" ] || pytest+=(--random-order-seed "$SHUFFLE" --no-loadscope-reorder)
# Not through `swift test`, which locks the build folder. Not in parallel, because many tests drive the event
# loops of both peers and would block each other. The program leaves its process group, so `timeout` has to
# pass Ctrl-C on.
within=(env NO_COLOR=1 timeout --foreground)
swift=("$products/isthmusPackageTests.xctest" --testing-library swift-testing --no-parallel)
clockless='(\w+Core|Broker|Ciphers|MonitorState|Simulation|Wire)Tests\.'

# The Swift tests without a real clock take the processor time that is left.
if [ ${#targets[@]} != 0 ]; then
    step swift nice -n 10 "${within[@]}" 1h "${swift[@]}" --filter "^(?=$clockless)$chosen" >/dev/null &
fi
# First Ray, which gives up if its agents need over 15 s to start. Two of them would also pick the same ports.
if [ "${PART:-engines}" = engines ]; then
    step python-ray "${pytest[@]}" -m "starts_ray and $length" \
        bridge/tests/{backends,drivers,engines} python/tests/engines/hosting "$@"
fi

# Then what load does no harm.
timed=()
if [ ${#paths[@]} != 0 ]; then
    step python "${pytest[@]}" -n "$jobs" -m "not timing and not starts_ray and $length" "${paths[@]}" "$@"
    # To collect the other files again would take longer than many a part.
    [ "$suite" = quick ] ||
        mapfile -t timed < <(grep -rlE --include 'test_*.py' 'mark\.timing' "${paths[@]}" | sort)
fi
wait

# Last what has short leases or upper bounds on time. These tests mostly wait.
if [ ${#targets[@]} != 0 ]; then
    step swift-timing "${within[@]}" 20m "${swift[@]}" --filter "^(?!$clockless)$chosen" >/dev/null &
fi
if [ ${#timed[@]} != 0 ]; then
    step python-timing "${pytest[@]}" -n $(((jobs + 1) / 2)) -m "timing and $length" "${timed[@]}" "$@"
fi
wait

# The end of a long log is what gets read.
grep -ahsE -A3 '^✘|Fatal error|Test run with [1-9]' "$logs"/swift*.log
echo
cat "$logs/times"
find /proc/[0-9]*/fd/[12] -maxdepth 0 -lname "$(pwd -P)/$logs/*.log" 2>/dev/null | cut -d/ -f3 | uniq |
    xargs -r ps -o pid=,args= -p | sed 's/^ */A test has left this process behind: /'
if [ -s "$ISTHMUS_TEST_TIMES" ]; then
    awk '{ sub(/::.*/, ""); sum[$3] += $1 } END { for (file in sum) printf "%.1f %s\n", sum[file], file }' \
        "$ISTHMUS_TEST_TIMES" | sort -rn >"$logs/cpu-by-file"
fi
count() { grep -ahsoP "$2" "$logs/$1"*.log | awk '{ sum += $1 } END { print sum + 0 }'; }
in_python() { count python "\d+(?= $1\b.* in [\d.]+s)"; }
echo "Python: $(in_python passed) passed, $(in_python '(failed|errors?)') failed," \
    "$(in_python skipped) skipped. Swift: $(count swift 'Test run with \K\d+') ran."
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
if [ "$suite" = quick ] && [ -n "${PART:-}" ]; then
    echo "This was the quick build. \`make test-full PART=$PART\` runs the other tests of this part."
elif [ "$suite" = quick ]; then
    echo 'This was the quick build. `make test-full` adds lint, types, the optimised build and all other'
    echo 'tests: more faults and seeds, the commands, the dashboard, scaling, state in Redis, several hosts,'
    echo 'further Pythons, graph analytics, pictures, training, and the data of earlier releases.'
fi
[ ! -e "$logs/failures" ]
