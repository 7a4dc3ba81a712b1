#!/usr/bin/env bash
# Installs missing Debian packages (as root or with sudo) and creates the virtual environment .venv, in which
# the Python package is installed from its sources. `--tests` adds what the tests and checks need, and
# `--docs` what builds the manual.
set -euo pipefail
cd "$(dirname "$0")/.."

say() { printf '\033[1m%s\033[0m\n' "$*"; }
fail() { printf 'setup: %s\n' "$*" >&2; exit 1; }

command -v swift >/dev/null ||
    fail "no Swift toolchain on PATH. Install Swift 6.3 or later from https://swift.org/install."
swift_version=$(swift --version 2>/dev/null | sed -nE 's/.*Swift version ([0-9]+\.[0-9]+).*/\1/p' | head -1)
[ "$(printf '6.3\n%s\n' "$swift_version" | sort -V | head -1)" = 6.3 ] ||
    fail "Swift $swift_version is too old. Install Swift 6.3 or later from https://swift.org/install."

# libzmq is used for connections over TCP, and zlib by gRPC. python3-dev contains Debian's libpython, which
# executors for /usr/bin/python3 need. iproute2 connects the two simulated hosts of a test, and nftables drops
# their packets. Redis is Celery's broker.
packages=(libzmq3-dev zlib1g-dev python3-dev python3-venv)
[ "${1:-}" != --tests ] || packages+=(chromium iproute2 nftables redis-tools openssl shellcheck systemd)
# Libraries of Slurm.
[ "${1:-}" != --tests ] || packages+=(libhwloc15 libnuma1)
missing=()
for package in "${packages[@]}"; do
    status=$(dpkg-query -W -f='${Status}' "$package" 2>/dev/null || true)
    [ "$status" = "install ok installed" ] || missing+=("$package")
done
if [ "${#missing[@]}" -gt 0 ]; then
    say "Installing Debian packages: ${missing[*]}"
    command -v apt-get >/dev/null ||
        fail "apt-get was not found. Install these packages, then run this command again: ${missing[*]}"
    if [ "$(id -u)" = 0 ]; then root=(); elif command -v sudo >/dev/null; then root=(sudo); else
        fail "root or sudo is required. Ask an administrator to run: apt-get install ${missing[*]}"
    fi
    "${root[@]}" apt-get update -qq
    "${root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq "${missing[@]}" >/dev/null ||
        fail "apt-get could not install: ${missing[*]}"
fi

python=${PYTHON:-python3}
if [ ! -x .venv/bin/python ]; then
    "$python" - <<'PY' || fail "$python cannot run tasks. Use another one: PYTHON=/path/to/python make setup"
import sys, sysconfig
if sys.version_info < (3, 10):
    sys.exit(f"Python {sys.version.split()[0]} is too old. Python 3.10 or later is required.")
if not sysconfig.get_config_var("Py_ENABLE_SHARED"):
    sys.exit("This Python has no shared library. On Debian: apt-get install python3-dev. "
             "With pyenv: PYTHON_CONFIGURE_OPTS=--enable-shared pyenv install 3.12")
PY
    say "Creating .venv with $("$python" --version)"
    "$python" -m venv .venv
fi
pip_install() { .venv/bin/python -m pip install --quiet --disable-pip-version-check "$@"; }

stamp=.venv/.package-installed
if [ ! -e "$stamp" ] ||
    [ -n "$(find pyproject.toml python/*.toml python/*.py python/scripts -newer "$stamp")" ]; then
    say "Installing the package isthmus into .venv"
    # The versions that the tests use. Constraints must not name extras.
    sed -E 's/\[.*\]//' dev/requirements.txt >.venv/constraints.txt
    pip_install --constraint .venv/constraints.txt --editable ./python
    touch "$stamp"
fi

install_requirements() {
    local stamp=.venv/.$1-requirements-installed
    [ "$1/requirements.txt" -nt "$stamp" ] || return 0
    say "Installing $1/requirements.txt into .venv"
    pip_install -r "$1/requirements.txt"
    touch "$stamp"
}
[ "${1:-}" != --docs ] || install_requirements docs
[ "${1:-}" = --tests ] || exit 0

install_requirements dev
# Two tests need PyTorch. The usual build is for CUDA and takes gigabytes. Other tests do not see its folder.
if [ ! -d .venv/torch/torch ]; then
    say "Installing PyTorch for the CPU into .venv/torch"
    pip_install --no-deps --no-compile --target .venv/torch torch==2.13.0+cpu 2>/dev/null ||
        say "pip did not find it, so two tests cannot run. Set PIP_EXTRA_INDEX_URL to PyTorch's CPU builds."
fi
# A real conda environment, which is also the tests' Python 3.14. With icu, its sqlite3 needs a newer
# libstdc++ than the system has.
if [ ! -x .venv/conda/bin/python ]; then
    say "Creating the conda environment .venv/conda"
    conda=$(command -v micromamba || command -v mamba || command -v conda) &&
        "$conda" create --yes --quiet --prefix "$PWD/.venv/conda" --override-channels --channel conda-forge \
            python=3.14.8 libsqlite=3.54.1 icu=78.3 cloudpickle=3.1.2 pyzmq=27.2.0 >/dev/null ||
        say "That needs micromamba, mamba or conda, and conda-forge. Without it, the tests of conda fail."
fi
dev/unpack-slurm.sh || say "Slurm was not found, so its tests fail. Run apt-get update, then this again."
# Installing Debian's Prometheus would start a system service that listens on all addresses, so it is only
# unpacked. Newer releases have promtool in a package of its own.
unpack() (
    mkdir -p .venv/prometheus && cd .venv/prometheus &&
        apt-get download -qq "$1" 2>/dev/null && dpkg-deb --extract "$1"_*.deb . && rm "$1"_*.deb
)
for program in prometheus promtool; do
    [ ! -x ".venv/prometheus/usr/bin/$program" ] || continue
    say "Unpacking Debian's $program into .venv/prometheus"
    unpack "$program" || { apt-get update -qq && unpack "$program"; } ||
        say "apt-get could not download it, so its tests fail. Run this again after: sudo apt-get update"
done
# Debian's package redis-server consists of this link and a system service, which the tests do not need.
ln -sf /usr/bin/redis-check-rdb .venv/bin/redis-server
