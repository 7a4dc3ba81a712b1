#!/usr/bin/env bash
# Builds products, executable targets and test targets, and only what they need. docs/internals/build.md
# describes the two builds.
#
#   dev/build-products.sh [NAME...]             into .build/release; default: all that is shipped
#   dev/build-products.sh --programs [NAME...]  also the benchmarks, and the programs of tests and examples
#   dev/build-products.sh --all                 also all Swift tests
#   dev/build-products.sh --quick NAME...       the quick build, into .build/quick/debug
#
# DEBUG_INFO=dwarf adds debug information, and ISTHMUS_BUILD_FLAGS other flags. After a change of either,
# everything is compiled again.
set -euo pipefail
cd "$(dirname "$0")/.."

read -ra flags <<<"${ISTHMUS_BUILD_FLAGS:-}"
results=.build/release options=(-c release)
shipped=(isthmus isthmus-executor isthmus-simulator isthmus-kernels)
case ${1:-} in
"") set -- "${shipped[@]}" ;;
--all | --programs)
    mapfile -d '' others < <(grep -Pzo '\.executableTarget\(\s*name: "\K\w+' Package.swift)
    [ "$1" = --programs ] || mapfile -t -O ${#others[@]} others < <(basename -a Tests/Swift/*/*Tests)
    set -- "${shipped[@]}" isthmus-local "${others[@]}" "${@:2}"
    ;;
--quick)
    shift
    package=.build/quick-package results=.build/quick/debug
    options=(--package-path "$package" --scratch-path "$PWD/.build/quick" --disable-index-store)
    # Each batch of files loads and checks all declarations of its module again. With few cores, other modules
    # keep them busy, and one batch for each module saves a fifth of the work.
    [ "$(nproc --all)" -gt 4 ] || options+=(-Xswiftc -driver-batch-count -Xswiftc 1)
    mkdir -p "$package"
    # Tests find the manual, the Python packages and the virtual environment from the paths of their sources.
    for name in Sources Tests benchmarks bridge dev docs examples python .venv; do
        ln -sfn "../../$name" "$package/$name"
    done
    manifest=$(cat Package.swift dev/subset.swift dev/quick.swift)
    cmp -s - "$package/Package.swift" <<<"$manifest" || echo "$manifest" >"$package/Package.swift"
    ;;
esac
# Our scripts and tests rely on the folders and the test runner of this build system. Swift 6.4 has another
# one as its default.
options+=(--build-system native)

# SwiftPM takes seconds to find that nothing has changed.
listing() { find "$@" -type f -printf '%p %s %T@\n' 2>/dev/null | LC_ALL=C sort || true; }
inputs="$* ${DEBUG_INFO:-} ${flags[*]} $(swift --version 2>&1)
$(listing Package.swift dev/build-products.sh dev/*.swift)
$(listing Sources Tests/Support Tests/Swift examples/three-engines/Sources benchmarks/[[:upper:]]*)"
# The plugin runs the generator for IsthmusTests.
inputs+=$(listing bridge/src/isthmus_bridge/{bindings,values/hints} -name '*.py')
# IsthmusEmbedded has the Python packages as its resources.
[ -v package ] || inputs+=$(listing python/src/isthmus bridge/src/isthmus_bridge ! -name '*.pyc')
state() { { echo "$inputs" && listing "${package:-.}/Package.resolved" $results/ -maxdepth 1; } | sha256sum; }
stamp=$results/stamps/products
[ "$(state)" != "$(cat $stamp 2>/dev/null)" ] || exit 0
[ -e $results ] || echo 'This is the first build. docs/performance.md says how long it takes.'

# BoringSSL spends nearly half of its time on these headers. The compiler accepts their precompiled form only
# with the flags that SwiftPM and the dependencies choose today, so a build that it rejects goes on without.
header=$PWD/.build/standard.h headers=()
if [ ! -v package ] && [ ! -e "$header" ]; then
    mkdir -p .build
    printf '#include <%s>\n' algorithm array atomic cstdlib memory optional string_view utility >"$header"
    "$(dirname "$(command -v swift)")/clang" -x c++-header -std=c++17 -O2 -fblocks -fPIC \
        -fpch-instantiate-templates "$header" -o "$header.pch" || echo "Building without precompiled headers."
fi
[ -v package ] || [ ! -e "$header.pch" ] || headers=(-Xcxx -include-pch -Xcxx "$header.pch")

# SwiftPM passes the traits of a package in the order of a set. A new order would compile that package again.
export SWIFT_DETERMINISTIC_HASHING=1
export ISTHMUS_BUILD_TARGETS=$* ISTHMUS_INDEX_STORE
[ ! -v package ] || ISTHMUS_INDEX_STORE=$(swift build "${options[@]}" --show-bin-path)/index/store
# SwiftPM compiles the manifests of all packages again whenever any variable has changed.
unset MAKEFLAGS MAKELEVEL MAKEOVERRIDES MFLAGS MAKE_TERMOUT MAKE_TERMERR PART FILTER TESTS BLESS SHUFFLE JOBS

build() {
    # The plan that SwiftPM keeps does not notice a change of ISTHMUS_BUILD_TARGETS.
    local command=(swift build "${options[@]}" --disable-build-manifest-caching
        -debug-info-format "${DEBUG_INFO:-none}" "${flags[@]}" "$@")
    if [ ${#headers[@]} != 0 ]; then
        "${command[@]}" "${headers[@]}" 2>&1 | tee .build/build.log && return
        grep -qE 'error: .*(PCH|AST file|precompiled|\.pch)' .build/build.log || return
        echo "The compiler rejects the precompiled headers. Building again without them."
        rm "$header.pch"
        headers=()
    fi
    "${command[@]}"
}

# This target links the executables that it depends on, but neither a library nor the tests.
[[ "$* " =~ ^([[:alnum:]]+Tests )+$ ]] || build --target Requested
[[ " $* " != *" isthmus-kernels "* ]] || build --product isthmus-kernels
[[ "$* " != *"Tests "* ]] || build --product isthmusPackageTests
# The flags may name another build folder.
if [ ${#flags[@]} = 0 ] && [ -d $results ]; then mkdir -p ${stamp%/*} && state >$stamp; fi
