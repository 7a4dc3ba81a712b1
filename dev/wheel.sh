#!/usr/bin/env bash
# Builds a wheel in dist (or $OUT) that needs only the C and C++ libraries of the system.
#
# The executables need libzmq. Debian's version depends on eight more libraries, including Kerberos. The
# package pyzmq in .venv contains a version that needs only libsodium. auditwheel copies both libraries into
# the new wheel, adjusts the search path of the executables, and checks the minimum version of glibc.
# That is 2.34, the version of RHEL 9, unless $GLIBC names another.
set -euo pipefail
cd "$(dirname "$0")/.."

say() { printf '\033[1m%s\033[0m\n' "$*"; }
python=.venv/bin/python out=${OUT:-dist} glibc=${GLIBC:-2.34}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

libraries=$("$python" -c 'import importlib.util, pathlib
print(pathlib.Path(importlib.util.find_spec("zmq").origin).parents[1] / "pyzmq.libs")')
cp -R "$libraries" "$work/libraries"
ln -s "$(basename "$work"/libraries/libzmq-*.so*)" "$work/libraries/libzmq.so.5"
# The executables also use libsodium themselves. What they call is the same in both of its interfaces.
for version in 23 26; do
    ln -s "$(basename "$work"/libraries/libsodium-*.so*)" "$work/libraries/libsodium.so.$version"
done
mkdir "$work/licenses"
for library in zeromq libsodium; do
    cp "$(find "$libraries"/../pyzmq-*.dist-info -name "LICENSE.$library.txt")" "$work/licenses"
done
# auditwheel also copies the system's libcrypto. OpenSSL 3 has the Apache License 2.0, as Isthmus does.
{ echo "libcrypto: Copyright The OpenSSL Project Authors." && sed '/END OF TERMS/q' LICENSE; } \
    >"$work/licenses/LICENSE.openssl.txt"

ISTHMUS_BUNDLED_LICENSES="$work/licenses" "$python" -m hatchling build -t wheel -d "$work/plain" >/dev/null

mkdir -p "$out"
rm -f "$out"/isthmus-*linux*.whl
# auditwheel needs patchelf, which is installed in .venv.
if ! PATH="$PWD/.venv/bin:$PATH" LD_LIBRARY_PATH="$work/libraries" \
    "$python" -m auditwheel repair --plat "manylinux_${glibc/./_}_$(uname -m)" --only-plat \
    --wheel-dir "$out" "$work"/plain/isthmus-*.whl >"$work/log" 2>&1; then
    cat "$work/log" >&2
    if grep -q 'too-recent' "$work/log"; then
        LD_LIBRARY_PATH="$work/libraries" "$python" -m auditwheel show "$work"/plain/isthmus-*.whl >&2
        echo "The executables need a newer system than one with glibc $glibc. Build them on an older" \
            "system, or accept the version that is named above, for example: GLIBC=2.39 make wheel" >&2
    fi
    exit 1
fi
"$python" -m auditwheel show "$out"/isthmus-*linux*.whl
say "$(ls "$out"/isthmus-*linux*.whl)"
