#!/usr/bin/env bash
# Starts a Redis and a Celery worker, as a team would have them, and then the Swift program.
# An argument names the program if it is already built.
set -euo pipefail
cd "$(dirname "$0")"
[ $# != 0 ] || { swift build && set -- .build/debug/ThreeEngines; }

folder=$(mktemp -d)
redis-server --port 0 --unixsocket "$folder/redis" --save "" >"$folder/redis.log" &
redis=$!
export TAXI_REDIS=redis+socket://$folder/redis
python -m celery --quiet -A taxi.reports worker --concurrency 1 -I isthmus_bridge.engines.celery.task >&2 &
worker=$!
trap 'set +e; kill $worker; wait $worker; kill $redis; wait; rm -r "$folder"' EXIT
"$@"
