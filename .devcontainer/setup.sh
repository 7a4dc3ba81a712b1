#!/usr/bin/env bash
# Prepares a new container of Swift's Debian image, as root, so that `swift test` and `make test` work in it.
set -euo pipefail
cd "$(dirname "$0")/.."

# dev/setup.sh installs what the build needs. These are what it takes for granted.
apt-get update -qq
DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends git make tzdata >/dev/null
# The clone belongs to the user of the host, so git would refuse it.
git config --system --add safe.directory "$PWD"
make setup
