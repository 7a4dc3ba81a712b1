#!/usr/bin/env bash
# Installs into .venv-bench what the benchmarks need and lack, and runs them.
#
#   dev/bench.sh --install      also builds the Swift products, and measures nothing; runs need no network
#   dev/bench.sh [ARGUMENT...]  runs `python -m benchmarks.suite`, which --help describes
set -euo pipefail
cd "$(dirname "$0")/.."

venv=$PWD/.venv-bench
graphviz=14.1.2
pip_install() { "$venv/bin/python" -m pip install --quiet --disable-pip-version-check "$@"; }

[ -x "$venv/bin/python" ] || .venv/bin/python -m venv "$venv"
if ! cmp -s benchmarks/requirements.txt "$venv/requirements.txt"; then
    echo "Installing benchmarks/requirements.txt into .venv-bench"
    pip_install -r benchmarks/requirements.txt
    cp benchmarks/requirements.txt "$venv"
fi
# `make setup` renews its stamp when the package has to be installed again.
if [ .venv/.package-installed -nt "$venv/.package-installed" ]; then
    pip_install --no-deps --editable ./python
    touch "$venv/.package-installed"
fi
# sfdp is the peer of the layout of graphs.
if ! compgen -G "$venv/graphviz/conda-meta/graphviz-$graphviz-*" >/dev/null; then
    echo "Installing Graphviz into .venv-bench/graphviz"
    conda=$(command -v micromamba || command -v mamba || command -v conda) &&
        "$conda" create --yes --quiet --prefix "$venv/graphviz" --override-channels --channel conda-forge \
            "graphviz=$graphviz" >/dev/null ||
        echo "That needs micromamba, mamba or conda, and conda-forge. Without it, the part viz_layout fails."
fi
# `make setup-tests` has installed these two.
ln -sfn "$PWD/.venv/torch" "$venv/torch"
cp --no-dereference --remove-destination .venv/bin/redis-server "$venv/bin"
# pip has compiled the peers. Isthmus and PyTorch should not compile their modules in each process either.
unset PYTHONDONTWRITEBYTECODE
"$venv/bin/python" -m compileall -q python/src bridge/src benchmarks

if [ "${1:-}" = --install ]; then
    exec dev/build-products.sh isthmus isthmus-executor isthmus-simulator isthmus-kernels TestFunctions \
        GossipBenchmark SwiftCallsBenchmark ServingBenchmark
fi
PATH=$venv/graphviz/bin:$PATH exec "$venv/bin/python" -m benchmarks.suite "$@"
