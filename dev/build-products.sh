#!/usr/bin/env bash
# Builds executables into .build/release, and only what they need. It needs Swift, libzmq and zlib.
#
#   dev/build-products.sh [PRODUCT...]   default: the three executables of an installation, and its kernels
#   dev/build-products.sh --programs     also the benchmarks, and the programs that tests and examples start
#   dev/build-products.sh --all          also the Swift tests
#
# DEBUG_INFO=dwarf adds debug information, and ISTHMUS_BUILD_FLAGS other flags. After a change of either,
# everything is compiled again. PRECOMPILE_HEADERS=1 shortens a first build.
set -euo pipefail
cd "$(dirname "$0")/.."

# SwiftPM passes the traits of a package in the order of a set. A new order would compile that package again.
export SWIFT_DETERMINISTIC_HASHING=1
read -ra flags <<<"${ISTHMUS_BUILD_FLAGS:-}"
build() { swift build -c release -debug-info-format "${DEBUG_INFO:-none}" "${flags[@]}" "$@"; }

installed=(isthmus isthmus-executor isthmus-simulator isthmus-kernels)
[ $# -gt 0 ] || set -- "${installed[@]}"
if [ "$1" = --all ] || [ "$1" = --programs ]; then
    mapfile -d '' others < <(grep -Pzo '\.executableTarget\(\s*name: "\K\w+' Package.swift)
    # The tests come second. They need most of the remaining modules, which then compile side by side.
    [ "$1" = --programs ] || installed=(isthmus isthmusPackageTests "${installed[@]:1}")
    set -- "${installed[@]}" isthmus-local "${others[@]}"
fi
if [ ! -e ".build/release/$1" ]; then
    case $1 in
        isthmus-local) echo "First build: about 15 minutes of processor time, shared among the cores." ;;
        isthmus) echo "First build: with the dependencies, it takes up to 20 minutes on two cores." ;;
    esac
fi

# SwiftPM takes seconds for each product to find that nothing has changed, which is over a minute for all.
listing() { find "$@" -type f -printf '%p %s %T@\n' 2>/dev/null | LC_ALL=C sort || true; }
inputs="$* ${DEBUG_INFO:-} ${flags[*]} $(swift --version 2>&1)
$(listing Package.swift dev/build-products.sh Sources Tests/Support Tests/Swift benchmarks/[[:upper:]]*)"
state() { { echo "$inputs" && listing Package.resolved .build/release/ -maxdepth 1; } | sha256sum; }
stamp=.build/release/stamps/products
[ "$(state)" != "$(cat "$stamp" 2>/dev/null)" ] || exit 0

# The two copies of BoringSSL spend nearly half of their time on these headers. This is not the default,
# because it fails unless the flags are those that SwiftPM and the dependencies choose.
headers=()
if [ -n "${PRECOMPILE_HEADERS:-}" ]; then
    header=$PWD/.build/standard.h
    headers=(-Xcxx -include-pch -Xcxx "$header.pch")
    if [ ! -e "$header.pch" ]; then
        mkdir -p .build
        printf '#include <%s>\n' algorithm array atomic cstdlib memory optional string_view utility >"$header"
        "$(dirname "$(command -v swift)")/clang" -x c++-header -std=c++17 -O2 -fblocks -fPIC \
            -fpch-instantiate-templates "$header" -o "$header.pch"
    fi
fi

# Without --product, Swift also builds the tools of all plugins of the dependencies, among them protoc.
for product in "$@"; do build "${headers[@]}" --product "$product"; done
# The flags may name another build folder.
if [ ${#flags[@]} = 0 ] && [ -d .build/release ]; then mkdir -p "${stamp%/*}" && state >"$stamp"; fi
