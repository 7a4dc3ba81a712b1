#!/usr/bin/env bash
# Builds executables into .build/release, and only what they need. It needs nothing but Swift and libzmq.
#
#   dev/build-products.sh [PRODUCT...]   default: the three executables of an installation
#   dev/build-products.sh --all          also the tests, the benchmarks and the examples' functions
#
# DEBUG_INFO=dwarf adds debug information, and ISTHMUS_BUILD_FLAGS other flags. After a change of either,
# everything is compiled again.
set -euo pipefail
cd "$(dirname "$0")/.."

read -ra flags <<<"${ISTHMUS_BUILD_FLAGS:-}"
build() { swift build -c release -debug-info-format "${DEBUG_INFO:-none}" "${flags[@]}" "$@"; }

if [ ! -e .build/release/isthmus ]; then
    echo "First build: with the dependencies, it takes about 15 minutes on two cores."
fi
if [ "${1:-}" = --all ]; then
    build --build-tests
    exit
fi
[ $# -gt 0 ] || set -- isthmus isthmus-executor isthmus-simulator
for product in "$@"; do build --product "$product"; done
