#!/usr/bin/env bash
# Runs the simulator with many seeds and few nodes at each fault level, then with some seeds and 1,000 nodes.
# SEEDS=10000 and LARGE=3 set the numbers of seeds, and SEED=1 the first seed.
set -euo pipefail
cd "$(dirname "$0")/.."

isthmus=.build/release/isthmus
first=${SEED:-1} seeds=${SEEDS:-10000} large=${LARGE:-3}
commit=$(git rev-parse --short HEAD 2>/dev/null || echo unknown)
for faults in none light heavy; do
    echo "== $seeds seeds, up to 8 nodes, faults: $faults"
    "$isthmus" simulate --seed "$first" --seeds "$seeds" --nodes 8 --faults "$faults" --commit "$commit"
done
echo "== $large seeds, 1,000 nodes, faults: heavy"
"$isthmus" simulate --seed "$first" --seeds "$large" --nodes 1000 --faults heavy --commit "$commit"
