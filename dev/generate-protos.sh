#!/usr/bin/env bash
# Generates the Swift code of the control API from its .proto files, and stores their hashes.
# First builds the two generators, from the same package versions that the product uses. They run for
# a moment, so optimising them would only cost time.
set -euo pipefail
cd "$(dirname "$0")/.."

command -v protoc >/dev/null || { echo "generate-protos: install protobuf-compiler" >&2; exit 1; }
build=(swift build --build-system native -c debug)
for generator in protoc-gen-swift protoc-gen-grpc-swift-2; do
    "${build[@]}" --disable-index-store -debug-info-format none --product "$generator"
done
binaries=$("${build[@]}" --show-bin-path)

cd Sources/Operations/ControlAPI/Protos
mapfile -t protos < <(find . -name '*.proto' -printf '%P\n' | LC_ALL=C sort)
protoc -I. "${protos[@]}" \
    --plugin="$binaries/protoc-gen-swift" --swift_opt=Visibility=Package --swift_out=../Generated \
    --plugin="$binaries/protoc-gen-grpc-swift-2" --grpc-swift-2_opt=Visibility=Package \
    --grpc-swift-2_out=../Generated
sha256sum "${protos[@]}" > ../Generated/protos.sha256
