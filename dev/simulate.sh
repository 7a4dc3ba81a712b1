#!/usr/bin/env bash
# Runs the simulator with many seeds and few nodes at each fault level, then with some seeds and 1,000 nodes.
# Then it runs the worlds of large values, of failovers and of services.
# SEEDS=10000, LARGE=3, OBJECTS=3000, FAILOVERS=10000, SERVICES=5000 and ACTORS=5000 set the numbers of seeds,
# and SEED=1 the first seed.
set -euo pipefail
cd "$(dirname "$0")/.."

isthmus=.build/release/isthmus
first=${SEED:-1} seeds=${SEEDS:-10000} large=${LARGE:-3} objects=${OBJECTS:-3000}
failovers=${FAILOVERS:-10000} services=${SERVICES:-5000} actors=${ACTORS:-5000}
commit=$(git rev-parse --short HEAD 2>/dev/null || echo unknown)
for faults in none light heavy; do
    echo "== $seeds seeds, up to 8 nodes, faults: $faults"
    "$isthmus" simulate --seed "$first" --seeds "$seeds" --nodes 8 --faults "$faults" --commit "$commit"
done
echo "== $large seeds, 1,000 nodes, faults: heavy"
"$isthmus" simulate --seed "$first" --seeds "$large" --nodes 1000 --faults heavy --commit "$commit"
for faults in none light heavy; do
    echo "== $objects seeds of large values, up to 8 nodes, faults: $faults"
    "$isthmus" simulate --objects --seed "$first" --seeds "$objects" --nodes 8 --faults "$faults" \
        --commit "$commit"
done
for faults in none light heavy; do
    echo "== $failovers seeds of failovers, up to 8 nodes, faults: $faults"
    "$isthmus" simulate --failover --seed "$first" --seeds "$failovers" --nodes 8 --faults "$faults" \
        --commit "$commit"
done
for faults in none light heavy; do
    echo "== $services seeds of services, up to 8 nodes, faults: $faults"
    "$isthmus" simulate --services --seed "$first" --seeds "$services" --nodes 8 --faults "$faults" \
        --commit "$commit"
done
for faults in none light heavy; do
    echo "== $actors seeds of actors, threads and coroutines, up to 8 nodes, faults: $faults"
    "$isthmus" simulate --actors --seed "$first" --seeds "$actors" --nodes 8 --faults "$faults" \
        --commit "$commit"
done
