#!/usr/bin/env bash
# Runs each workload of the simulator, and then all together, with many seeds and few nodes at each fault
# level. Then it runs some seeds with 1,000 nodes.
# SEEDS=10000 (tasks), OBJECTS=3000, FAILOVERS=10000, SERVICES=5000, ACTORS=5000, MIXED=500 and LARGE=3 set
# the numbers of seeds, and SEED=1 the first seed.
set -euo pipefail
cd "$(dirname "$0")/.."

commit=$(git rev-parse --short HEAD 2>/dev/null || echo unknown)

simulate() {
    echo "== $*"
    .build/release/isthmus simulate --seed "${SEED:-1}" --commit "$commit" "$@"
}

for campaign in "tasks ${SEEDS:-10000}" "objects ${OBJECTS:-3000}" "failover ${FAILOVERS:-10000}" \
    "services ${SERVICES:-5000}" "actors ${ACTORS:-5000}" "all ${MIXED:-500}"; do
    read -r workload seeds <<<"$campaign"
    for faults in none light heavy; do
        simulate "--$workload" --seeds "$seeds" --nodes 8 --faults "$faults"
    done
done
simulate --seeds "${LARGE:-3}" --nodes 1000 --faults heavy
