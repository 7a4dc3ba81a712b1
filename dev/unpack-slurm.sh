#!/usr/bin/env bash
# Unpacks Debian's Slurm into .venv/slurm, for the tests of the autoscaler. Installing the packages would
# create users and start three system services.
set -euo pipefail
cd "$(dirname "$0")/../.venv"
[ ! -d slurm ] || exit 0

folder=$(mktemp -d -p "$PWD")
trap 'rm -rf "$folder"' EXIT
cd "$folder"
apt-get download -qq slurmctld slurmd slurm-client slurm-wlm-basic-plugins
for package in ./*.deb; do dpkg --extract "$package" files; done
mv files ../slurm
