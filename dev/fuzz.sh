#!/usr/bin/env bash
# Fuzzes the decoders of Wire with libFuzzer and AddressSanitizer. Both are part of Swift's toolchain.
#
#   dev/fuzz.sh [--seconds N] [--runs N] [--keep] [DECODER...]
#
# --seconds N   time for each decoder (default: 60). Uses and prints a new seed in each run.
# --runs N      number of inputs for each decoder, instead of a time. Starts with the committed corpus and a
#               fixed seed.
# --keep        minimise the inputs that the run found, and write them to Tests/Fuzz/Corpus
#
# Afterwards, Python decodes all inputs and must agree with Swift. It has no decoder for `store`.
#
# An input that reveals a bug is stored in .build/fuzz/found. `.build/fuzz/DECODER FILE` reproduces the bug.
# To add the input to the corpus after fixing the bug, copy it to .build/fuzz/inputs/DECODER and use --keep.
set -euo pipefail
cd "$(dirname "$0")/.."

seconds=60 runs= keep= decoders=()
while [ $# -gt 0 ]; do
    case "$1" in
        --seconds) seconds=$2; shift ;;
        --runs) runs=$2; shift ;;
        --keep) keep=yes ;;
        -*) echo "dev/fuzz.sh: unknown option $1; see the comment at the top of the script" >&2; exit 2 ;;
        *) decoders+=("$1") ;;
    esac
    shift
done
[ "${#decoders[@]}" -gt 0 ] || decoders=(handshake frame record neutral column store journal resp gossip zmtp)

out=.build/fuzz
python=${PYTHON:-.venv/bin/python}
# Longer inputs reach no additional code, and would make the corpus large.
kept_bytes_max=256
mkdir -p "$out/found"
rules=(-package-name isthmus -swift-version 6 -enable-upcoming-feature ExistentialAny
    -enable-upcoming-feature MemberImportVisibility -enable-upcoming-feature InternalImportsByDefault
    -enable-experimental-feature Lifetimes -O -g -wmo -parse-as-library -sanitize=fuzzer,address -I "$out")

# Compile the modules separately, to keep instrumented code out of the build folder of the product.
compile() {
    local module=$1; shift
    swiftc "${rules[@]}" -emit-module -emit-module-path "$out/$module.swiftmodule" -emit-object \
        -module-name "$module" -o "$out/$module.o" "$@"
}
sources=(Sources/Base/TaskModel/*.swift Sources/Base/Wire/*/*.swift
    Tests/Swift/Base/WireTests/RoundTrips.swift Tests/Fuzz/{Harness.swift,Meter.h,Meter.c})
journal=(Sources/Storage/StateStore/Journal/SegmentFormat.swift Tests/Fuzz/JournalHarness.swift)
resp=(Sources/Storage/RedisStore/RESP.swift Tests/Fuzz/RESPHarness.swift)
gossip=(Sources/Operations/Membership/PacketFormat.swift Tests/Fuzz/GossipHarness.swift)
packets=(Sources/Operations/GossipCore/{Member,Packet}.swift)
sources+=("${journal[@]}" "${resp[@]}" "${gossip[@]}" "${packets[@]}")
zmtp=(Sources/Transport/SessionTransport/{Streams/Zmtp,Streams/ZmtpReader,Security/CurveServer}.swift
    Sources/Transport/SessionTransport/Frames/{FrameReceiver,ReceivedFrame,PieceAssembly,Handshakes}.swift
    Sources/Transport/ChunkTransport/Chunk{Cipher,Cursor}.swift Tests/Fuzz/ZmtpHarness.swift)
sources+=("${zmtp[@]}" Sources/Base/{Posix,Ciphers}/*.swift Sources/Transport/ZeroMQ/*.swift)

build_zmtp() {
    for module in CPosix CLibcrypto; do
        echo "module $module { header \"$PWD/Sources/Base/$module/include/$module.h\" export * }"
    done >"$out/module.modulemap"
    clang -O1 -fPIC -r -o "$out/c.o" -I Sources/Base/CPosix/include -I Sources/Base/CLibcrypto/include \
        Sources/Base/{CPosix,CLibcrypto}/*.c
    rules+=(-I Sources/Base/CSodium -I Sources/Transport/CZeroMQ)
    compile Posix Sources/Base/Posix/*.swift
    compile Ciphers Sources/Base/Ciphers/*.swift
    compile ZeroMQ Sources/Transport/ZeroMQ/*.swift
    compile SessionCore Sources/Transport/SessionCore/*.swift
    compile ZmtpFuzz "${zmtp[@]}"
    swiftc -sanitize=fuzzer,address -Xclang-linker -fuse-ld=lld -o "$out/zmtp" \
        "$out"/{ZmtpFuzz,TaskModel,Wire,Posix,Ciphers,ZeroMQ,SessionCore,c}.o -lzmq -lsodium
}

stamp=$(swiftc --version 2>/dev/null | cat - "${sources[@]}" "$0" | sha256sum)
if [ "$stamp" != "$(cat "$out/stamp" 2>/dev/null)" ]; then
    compile TaskModel Sources/Base/TaskModel/*.swift
    compile Wire Sources/Base/Wire/*/*.swift
    clang -O1 -fsanitize=address -c Tests/Fuzz/Meter.c -o "$out/Meter.o"
    swiftc "${rules[@]}" -module-name Fuzz -import-objc-header Tests/Fuzz/Meter.h \
        -Xclang-linker -fuse-ld=lld -o "$out/fuzz" \
        Tests/Fuzz/Harness.swift Tests/Swift/Base/WireTests/RoundTrips.swift "$out"/{TaskModel,Wire,Meter}.o
    for decoder in handshake frame record neutral column store; do ln -sf fuzz "$out/$decoder"; done
    swiftc "${rules[@]}" -module-name Fuzz -Xclang-linker -fuse-ld=lld -o "$out/journal" "${journal[@]}"
    swiftc "${rules[@]}" -module-name Fuzz -Xclang-linker -fuse-ld=lld -o "$out/resp" "${resp[@]}"
    compile GossipCore "${packets[@]}"
    swiftc "${rules[@]}" -module-name Fuzz -Xclang-linker -fuse-ld=lld -o "$out/gossip" "${gossip[@]}" \
        "$out"/{TaskModel,Wire,GossipCore}.o
    build_zmtp
    echo "$stamp" >"$out/stamp"
fi

# libFuzzer already reports traps. Swift's backtrace would start another process for each of them.
export SWIFT_BACKTRACE=enable=no
"$python" Tests/Fuzz/seeds.py "$out/inputs"
# 16 KiB are enough to reach all limits for neutral values: depth, counts and nested counts.
options=(-max_len=16384 -timeout=10 -malloc_limit_mb=64 -rss_limit_mb=2048 -print_final_stats=1
    -artifact_prefix="$out/found/")
if [ -n "$runs" ]; then options+=(-runs="$runs" -seed=1); else options+=(-max_total_time="$seconds"); fi

# Prints a line for each input in a folder, with the input and the result of decoding it.
judge() {
    FUZZ_VERDICTS=$out/verdicts "$out/$1" -runs=0 "$2" >"$out/judge.log" 2>&1
    sort -u "$out/verdicts"
}

for decoder in "${decoders[@]}"; do
    log=$out/$decoder.log
    folder=$out/inputs/$decoder
    if [ -n "$runs" ]; then
        # Ignore the inputs that earlier runs found on this machine, so that all machines run the same test.
        rm -rf "$out/fresh"
        "$python" Tests/Fuzz/seeds.py "$out/fresh"
        folder=$out/fresh/$decoder
    fi
    if ! "$out/$decoder" "${options[@]}" "$folder" >"$log" 2>&1; then
        grep -aE 'Fatal error|ERROR|SUMMARY|Test unit' "$log" >&2 || tail -20 "$log" >&2
        echo "$decoder: the fuzzer found an error; see $log" >&2
        exit 1
    fi
    seed=$(sed -nE 's/^INFO: Seed: //p' "$log")
    executions=$(sed -nE 's/^stat::number_of_executed_units: *//p' "$log")
    edges=$(sed -nE 's/.*cov: ([0-9]+) ft:.*/\1/p' "$log" | tail -1)
    if [[ $decoder =~ ^(journal|resp|gossip|zmtp)$ ]]; then
        # These have no corpus of verdicts, and no decoder in Python.
        echo "$decoder: $executions executions, $edges edges, seed $seed"
        continue
    fi
    judge "$decoder" "$folder" >"$out/$decoder.txt"
    echo "$decoder: $executions executions, $edges edges, $(wc -l <"$out/$decoder.txt") inputs, seed $seed"
    if [ "$decoder" != store ] &&
        ! "$python" Tests/Fuzz/agreement.py "$decoder" "$out/$decoder.txt" >"$out/agreement.log"; then
        head -5 "$out/agreement.log" >&2
        echo "$decoder: Python and Swift decode some inputs differently; see $out/agreement.log" >&2
        exit 1
    fi
    if [ -n "$keep" ]; then
        rm -rf "$out/minimal" && mkdir "$out/minimal"
        "$out/$decoder" -merge=1 -max_len="$kept_bytes_max" "$out/minimal" "$folder" >"$out/merge.log" 2>&1
        judge "$decoder" "$out/minimal" >"Tests/Fuzz/Corpus/$decoder.txt"
    fi
done
