#!/usr/bin/env bash
# Runs a command in the workspace: a copy of the tracked files in the user's cache folder, which keeps its
# builds. Swift compiles everything again in another folder, so this is how all clones share one build.
#
#   dev/workspace.sh COMMAND...          for example: dev/workspace.sh make test-full PART=cache
#   dev/workspace.sh --clean COMMAND...  as in a fresh clone: only the compilers' intermediate files are kept
#
# The copy has the changes that are not committed, but no file that git does not track.
set -euo pipefail
cd "$(dirname "$0")/.."

say() { printf '\033[1m%s\033[0m\n' "$*"; }
fail() { printf 'workspace: %s\n' "$*" >&2; exit 2; }

[[ ${XDG_CACHE_HOME:-} = /* ]] && cache=$XDG_CACHE_HOME/isthmus || cache=~/.cache/isthmus
workspace=$cache/workspace clone=$(pwd -P)
[ "${1:-}" = --clean ] && is_clean=1 || is_clean=
command=("${@:1+${is_clean:-0}}")
[[ ${command[0]:--} != -* ]] || fail "name a command, for example: dev/workspace.sh [--clean] make test-full"
[ ! "$clone" -ef "$workspace" ] || fail "this folder is the workspace. Run the command itself."
[ -e .git ] || fail "$clone is not a clone of git, so its tracked files are not known."
# A hook of git sets these, and they would lead the commands below into the user's repository.
unset GIT_DIR GIT_COMMON_DIR GIT_INDEX_FILE GIT_OBJECT_DIRECTORY GIT_WORK_TREE

mkdir -p "$workspace"
exec {lock}>"$cache/workspace.lock"
flock --wait 1 $lock || { say "Waiting for another command in $workspace" && flock $lock; }

# The workspace is a repository with one commit, because the checks ask git for the files. It is made anew, so
# git compares all contents. It writes only the files that differ, and the others are not compiled again.
rm -rf "$workspace/.git"
git -c init.defaultBranch=main init --quiet --template= "$workspace"
git -C "$workspace" config core.autocrlf false
git ls-files -z | while IFS= read -rd '' file; do
    if [ -f "$file" ] || [ -L "$file" ]; then printf '%s\0' "$file"; fi
done | git --git-dir "$workspace/.git" --work-tree . update-index --add -z --stdin
cd "$workspace"
tree=$(git write-tree)
snapshot=$(git -c user.name=workspace -c user.email=workspace@localhost commit-tree -m "$clone" "$tree")
rm .git/index
git reset --quiet "$snapshot"
git update-index -q --refresh >/dev/null || true
git reset --quiet --hard
git clean --quiet -ffd
mkdir -p .build

shopt -s nullglob
# SwiftPM deletes nothing, and other modules could still import one whose sources are gone.
for list in .build/{,quick/}*-linux-*/*/*.build/sources; do
    xargs ls <"$list" >/dev/null 2>&1 && continue
    module=${list%.build/sources}
    rm -rf "$module.build" "${module%/*}/Modules/${module##*/}".*
done
if [ -n "$is_clean" ]; then
    # mypy checks each entry of its cache against the content of the source.
    git clean --quiet -ffdx --exclude /.build --exclude /.mypy_cache
    kept='.*-linux-.*|build.db.*|checkouts|debug|plugins|quick(-package)?|release|repositories|standard.h.*'
    kept+='|mypy-.*'
    find .build -mindepth 1 -maxdepth 1 -regextype posix-extended ! -regex ".build/($kept|workspace-.*)" \
        -exec rm -rf {} +
    rm -f .build/quick-package/Package.resolved
    # Programs and their resources are made again, so that no test finds one that is no longer built.
    for folder in .build/{,quick/}*-linux-*/*/; do
        find "$folder" -maxdepth 1 -type f -executable -delete
        rm -rf "$folder"{*.resources,stamps}
    done
fi

# SwiftPM does not notice every change of these, so the builds begin anew after one.
SWIFT_DETERMINISTIC_HASHING=1 swift package resolve >/dev/null
key=$(
    swift --version 2>&1
    readlink -f "$(command -v swift)"
    printf '%s\n' "${DEBUG_INFO:-}" "${ISTHMUS_BUILD_FLAGS:-}" "${CC:-}" "${CPATH:-}" "${LIBRARY_PATH:-}"
    grep -sE '"(location|revision)"' Package.resolved || true
)
if [ "$key" != "$(cat .build/workspace-key 2>/dev/null)" ]; then
    [ ! -e .build/workspace-key ] || say "The toolchain, a flag or a package is new. All is built again."
    rm -rf .build/{*-linux-*,debug,release,plugins,quick,build.db*,standard.h*}
    echo "$key" >.build/workspace-key
fi

say "Running in $workspace: ${command[*]}"
# The lock lasts as long as the command. A server that the command leaves behind must not inherit it.
(tail --pid $$ --sleep-interval 0.1 --follow /dev/null </dev/null >/dev/null 2>&1 &)
ISTHMUS_UV_CACHE=$cache/uv exec "${command[@]}" {lock}>&-
