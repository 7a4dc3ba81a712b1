# shellcheck shell=bash
# The part of dev/setup.sh that provides what only some tests need, so that no test installs anything.

# optional NAME COMMAND...: a failure is remembered, so that later runs do not wait for it again.
# `set -e` does not apply within the command.
optional() {
    local failed=.venv/.failed-$1
    [ ! -e "$failed" ] || return 0
    "${@:2}" && return
    touch "$failed"
    say "Going on without $1. The tests will list what they leave out."
}
if [ "${mode:?}" = --retry ] || [ "${ISTHMUS_TEST_ALL:-}" = 1 ]; then rm -f .venv/.failed-*; fi

# Programs of the system

has_library() { [[ $(PATH=$PATH:/usr/sbin:/sbin ldconfig -p 2>/dev/null) == *"$1 "* ]]; }
packages=()
want() { [ -e ".venv/.failed-$1" ] || packages+=("$1"); }
has redis-server || has redis-check-rdb || want redis-tools
if [ "$mode" != --quick-tests ]; then
    has chromium || has chromium-browser || want chromium
    has ip ss tc || want iproute2
    has nft || want nftables
    has openssl || want openssl
    has shellcheck || want shellcheck
    has systemd-analyze || want systemd
    has wrk || want wrk
    [ -e .venv/pythons/system ] || runs_tasks /usr/bin/python3 2>/dev/null || want python3-dev
    # Slurm is linked with these.
    has_library libhwloc.so.15 || want libhwloc15
    has_library libnuma.so.1 || want libnuma1
fi
if [ "${#packages[@]}" -gt 0 ] && may_install && ! apt_install "${packages[@]}"; then
    # apt-get installs none if it does not know one.
    for package in "${packages[@]}"; do optional "$package" apt_install "$package"; done
fi

# Debian's package redis-server consists of such a link and a system service, which the tests do not need.
if [ ! -x .venv/bin/redis-server ] &&
    redis=$(PATH=$PATH:/usr/sbin; command -v redis-server || command -v redis-check-rdb); then
    ln -sf "$redis" .venv/bin/redis-server
    # The tests use commands that came with Redis 7.
    [[ $(.venv/bin/redis-server --version) != *" v="[1-6].* ]] || rm .venv/bin/redis-server
fi

# Only `make test-full` needs the rest.
[ "$mode" != --quick-tests ] || return 0

# A download needs no root, unless the lists of packages are old.
download() { "$@" || { may_install && apt_update && "$@"; }; }
if [ ! -d .venv/slurm ] && has apt-get dpkg; then optional slurm download dev/unpack-slurm.sh; fi

# Installing Debian's Prometheus would start a system service that listens on all addresses, so it is only
# unpacked. Newer releases have promtool in a package of its own.
unpack() (
    say "Unpacking Debian's $1 into .venv/$2"
    cd ".venv/$2" &&
        apt-get download -qq "$1" 2>/dev/null && dpkg-deb --extract "$1"_*.deb . && rm "$1"_*.deb
)
mkdir -p .venv/prometheus/usr/bin
for tool in prometheus promtool; do
    [ ! -x ".venv/prometheus/usr/bin/$tool" ] || continue
    if path=$(command -v "$tool"); then
        ln -sf "$path" .venv/prometheus/usr/bin/
    elif has apt-get dpkg-deb; then
        optional "$tool" download unpack "$tool" prometheus
    fi
done

# The same holds for nginx.
if [ ! -x .venv/nginx/usr/sbin/nginx ]; then
    mkdir -p .venv/nginx/usr/sbin
    if path=$(command -v nginx || command -v /usr/sbin/nginx); then
        ln -sf "$path" .venv/nginx/usr/sbin/
    elif has apt-get dpkg-deb; then
        optional nginx download unpack nginx nginx
    fi
fi

# Packages that other tests must not see

# The usual build is for CUDA and takes gigabytes.
install_torch() {
    say "Installing PyTorch for the CPU into .venv/torch"
    pip_install --no-deps --no-compile --target .venv/torch torch==2.13.0+cpu 2>/dev/null
}
[ -d .venv/torch/torch ] || optional PyTorch install_torch

# It brings aiohttp and prometheus-client, with which Ray and Dask behave differently.
[ -d .venv/jupyter/jupyter_server_proxy ] || optional jupyter \
    install_packages --no-compile --target .venv/jupyter jupyter-server==2.21.3 jupyter-server-proxy==4.6.1

# The oldest release that is supported, and the newest.
for release in 3.0.0 3.1.3; do
    [ -d ".venv/cloudpickle/$release/cloudpickle" ] ||
        install_packages --no-deps --target ".venv/cloudpickle/$release" "cloudpickle==$release"
done

# What a Swift program with IsthmusEmbedded fetches for a bare Python.
download_essentials() {
    # shellcheck disable=SC2086  # It is a list.
    .venv/bin/python -m pip download --quiet --no-deps --only-binary :all: --python-version 3.10 \
        --dest .venv/essentials $essentials && mkdir -p .venv/essentials &&
        echo "$essentials" >.venv/essentials/.complete
}
essentials=$(grep -E '^(cloudpickle|tomli|tomli-w|uv)==' dev/requirements.txt | xargs)
grep -qsxF "$essentials" .venv/essentials/.complete || optional essentials download_essentials

# Other Pythons

# A real conda environment, which is also the tests' Python 3.14. With icu, its sqlite3 needs a newer
# libstdc++ than the system has.
create_conda() {
    say "Creating the conda environment .venv/conda"
    rm -rf .venv/conda
    "$1" create --yes --quiet --prefix "$PWD/.venv/conda" --override-channels --channel conda-forge \
        python=3.14.8 libsqlite=3.54.1 icu=78.3 cloudpickle=3.1.2 pyzmq=27.2.0 >/dev/null
}
if [ ! -x .venv/conda/bin/python ] &&
    conda=$(command -v micromamba || command -v mamba || command -v conda); then
    optional conda create_conda "$conda"
fi

pins=$(grep -E '^(cloudpickle|numpy|pyzmq)==' dev/requirements.txt)
version_of() { "$1" -I -c 'import sys; print("%d.%d" % sys.version_info[:2])'; }
is_current() { [ -x "$1/bin/python" ] && [ -e "$1/.complete" ] && [ "$(<"$1/.complete")" = "$pins" ]; }

# The pip of .venv fills it, because one of its own would take longer to install than the packages.
create_environment() {
    local folder=$1 version site wanted
    say "Creating $folder with $2"
    version=$(version_of "$2")
    site=$folder/lib/python$version/site-packages
    # pip would evaluate the markers for its own Python.
    wanted=$(.venv/bin/python -c 'import sys
from packaging.requirements import Requirement
for pin in map(Requirement, sys.stdin.read().splitlines()):
    if not pin.marker or pin.marker.evaluate({"python_version": sys.argv[1]}):
        print(f"{pin.name}{pin.specifier}")' "$version" <<<"$pins")
    # shellcheck disable=SC2086  # It is a list.
    "$2" -m venv --without-pip "$folder" &&
        install_packages --no-deps --no-compile --only-binary :all: --python-version "$version" \
            --target "$site" $wanted &&
        "$folder/bin/python" -m compileall -q -x 'site-packages/.*/tests/' "$site" ||
        { rm -rf "$folder" && return 1; }
    # Many distributions leave out CPython's own tests.
    if "$2" -I -c 'import importlib.util as u; assert u.find_spec("test.test_concurrent_futures")' 2>/dev/null
    then touch "$folder/.has-tests"; fi
    echo "$pins" >"$folder/.complete"
}

# environment NAME PYTHON...: makes .venv/pythons/NAME with the first of these that can run tasks.
environment() {
    local folder=.venv/pythons/$1 base
    if is_current "$folder"; then return; fi
    rm -rf "$folder"
    for base in "${@:2}"; do
        # The system's Python has an environment already.
        if [[ $1 == 3.* && $base -ef /usr/bin/python3 ]]; then continue; fi
        runs_tasks "$base" 2>/dev/null || continue
        optional "python-$1" create_environment "$folder" "$base"
        return
    done
}

environment system /usr/bin/python3
environment conda "$PWD/.venv/conda/bin/python"
environment "$(version_of .venv/bin/python)" "$(readlink -f .venv/bin/python)"
for version in 3.10 3.11 3.12 3.13 3.14; do
    environment "$version" "${PYENV_ROOT:-$(echo ~)/.pyenv}/versions/$version".*/bin/python \
        "$(command -v "python$version")"
done
IFS=: read -ra named <<<"${ISTHMUS_PYTHONS:-}"
for path in "${named[@]}"; do environment "_${path//\//_}" "$path"; done
