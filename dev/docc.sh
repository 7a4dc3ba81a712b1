#!/usr/bin/env bash
# Builds the reference of the Swift API with DocC, after `dev/build-products.sh EmbeddedService`. This needs
# no plugin, which each package that depends on Isthmus would have to fetch.
#
#   dev/docc.sh [ARCHIVE]   default: .build/Isthmus.doccarchive, which `make docs` copies to /swift
set -euo pipefail
cd "$(dirname "$0")/.."

graphs=$(mktemp -d)
trap 'rm -rf "$graphs"' EXIT
tools=$(dirname "$(readlink -f "$(command -v swift)")")
flags=()
for map in .build/release/C{Posix,Python,ProcessState,Libcrypto}.build Sources/*/C{ZeroMQ,Sodium}; do
    flags+=(-Xcc "-fmodule-map-file=$PWD/$map/module.modulemap")
done
"$tools/swift-symbolgraph-extract" -module-name IsthmusEmbedded -I .build/release/Modules "${flags[@]}" \
    -target "$(swift -print-target-info | sed -n 's/.*"triple": "\(.*\)".*/\1/p' | head -1)" \
    -experimental-allowed-reexported-modules=Isthmus,IsthmusLifecycle -skip-synthesized-members \
    -output-dir "$graphs"
"$tools/docc" convert Sources/Libraries/IsthmusEmbedded/IsthmusEmbedded.docc --warnings-as-errors \
    --hosting-base-path "${SITE_PATH:-}/swift" \
    --additional-symbol-graph-dir "$graphs" --output-path "${1:-.build/Isthmus.doccarchive}"
