#!/bin/bash
# step.sh EXERCISE build|works|break|repair, inside run.sh: run that case of servers/EXERCISE.sh on the server.
# If the script has the line "# visitor: COMMAND", the server only works if COMMAND also succeeds on its neighbour.
set -u
. "$(dirname "$0")/../common/hosts.sh"
SCRIPT=$HERE/servers/$1.sh
on server bash -euo pipefail -c '. "$HERE/files/functions.sh"; . "$0"' "$SCRIPT" "$2" || exit
[ "$2" != works ] || outside bash -euo pipefail -c "$(sed -n 's/^# visitor: //p' "$SCRIPT")"
