#!/bin/sh
# A provider's tool, whose machines are files in a folder: node_tool.sh FOLDER VERB [NAME [COMMAND...]].
# As in a cloud, a machine stays after its worker has ended, until it is stopped.
set -eu
folder=$1 verb=$2
case $verb in
start)
    machine=$folder/$3
    shift 3
    : >>"$machine"
    # shellcheck disable=SC2016  # The inner shell expands them.
    setsid --fork sh -c 'echo $$ >>"$0"; exec "$@"' "$machine" "$@" </dev/null >>"$folder.log" 2>&1
    until [ -s "$machine" ]; do sleep 0.01; done
    ;;
stop)
    [ -e "$folder/$3" ] || exit 0
    while read -r process; do
        if grep -qs "$3" "/proc/$process/cmdline"; then kill -9 "$process" || true; fi
    done <"$folder/$3"
    rm "$folder/$3"
    ;;
list) ls "$folder" ;;
esac
