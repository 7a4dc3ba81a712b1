# shellcheck shell=bash
# shellcheck disable=SC2034  # dev/test.sh reads the variables.
# The part of dev/test.sh that chooses the tests of $suite and $PART. It sets
#
#   paths     the folders and files for pytest, whose option --suite chooses among their tests
#   targets   the Swift test targets to build
#   chosen    a regular expression for the beginning of the names of the Swift tests

# A filter also sees the bare name of a suite, and then takes all of its tests.
any_of() { local IFS='|' && echo "($*)([./]|\$)"; }

paths=(Tests bridge/tests python/tests)
mapfile -t names < <(basename -a Tests/Swift/*/*Tests)
if [ -n "${PART:-}" ]; then
    parts=$(grep -o '^[a-z]\+' Tests/parts.txt | uniq)
    if ! grep -qxF -- "$PART" <<<"$parts"; then
        echo "There is no part \"$PART\". These exist: ${parts//$'\n'/ }" >&2
        exit 2
    fi
    paths=() names=()
    others=$(sed -nE "/^$PART /d; s/^[a-z]+ //p" Tests/parts.txt)
    for entry in Tests/Cluster/"$PART" $(sed -n "s/^$PART //p" Tests/parts.txt); do
        if [[ $entry != */* ]]; then
            names+=("$entry")
        elif [ -e "$entry" ]; then
            # What another part names inside this folder belongs to that part.
            taken=()
            for other in $others; do
                [[ $other != "$entry"/* ]] || taken+=(-path "$other" -prune -o)
            done
            if [ ${#taken[@]} = 0 ]; then
                paths+=("$entry")
            else
                mapfile -t files < <(find "$entry" "${taken[@]}" -name 'test_*.py' -print | sort)
                paths+=("${files[@]}")
            fi
        fi
    done
fi
[ -z "${LONG:-}" ] || names=()

listed() { sed 's/#.*//' Tests/quick.txt | tr -s '[:space:]' '\n' | sed -nE "s/^$1([[:alnum:].]+)\$/\\1/p"; }
mapfile -t included < <(listed '')
mapfile -t excluded < <(listed -)
is_quick="(?!$(any_of "${excluded[@]}"))$(any_of "${included[@]}")"
[ "${suite:?}" = quick ] && chosen="(?=$is_quick)" || chosen="(?!$is_quick)"
chosen+=$(any_of "${names[@]}")

targets=()
for target in $(printf '%s\n' "${names[@]%%.*}" | sort -u); do
    if [ "$suite" = quick ]; then
        [[ " ${included[*]} " == *" $target"[.\ ]* ]] || continue
    elif [[ " ${included[*]} " == *" $target "* && " ${excluded[*]}" != *" $target."* ]]; then
        continue
    fi
    targets+=("$target")
done
