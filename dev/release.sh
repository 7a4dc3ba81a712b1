#!/usr/bin/env bash
# Makes the quick build of a release, and tests its clients, workers and scheduler together with today's.
# It needs the history of git, and today's optimised build.
#
#   dev/release.sh [PYTEST_ARGUMENT...]
#
#   RELEASE=COMMIT        the release (default: the newest)
#   RELEASE_CACHE=FOLDER  keeps the sources and the build of each release (default: .build/releases)
set -euo pipefail
cd "$(dirname "$0")/.."

release=${RELEASE:-d2b41e2a}
if ! commit=$(git rev-parse --quiet --verify --short=8 "$release^{commit}"); then
    echo "This clone has no commit $release. If it is shallow, run: git fetch --unshallow" >&2
    exit 2
fi
checkout=$(realpath -m "${RELEASE_CACHE:-.build/releases}/$commit")
if [ ! -d "$checkout" ]; then
    # An interrupted run must not leave half of the sources under the final name.
    mkdir -p "$checkout.part"
    git archive "$commit" | tar -x -C "$checkout.part"
    mv "$checkout.part" "$checkout"
fi
"$checkout/dev/build-products.sh" --quick isthmus-local isthmus-executor DemoFunctions

# Otherwise each process would compile the packages again.
unset PYTHONDONTWRITEBYTECODE
ISTHMUS_TEST_RELEASE=$checkout exec .venv/bin/python -m pytest -q Tests/Releases/test_mixed_releases.py "$@"
