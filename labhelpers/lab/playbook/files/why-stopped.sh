#!/bin/bash
# Prints, in one line, the first error of a node's last start.   why-stopped.sh LAB_DIR NODE
# The later errors only follow from it, and LXC's last lines are the same for every cause.
set -u
refusal="$1/nodes/$2/refusal" console="$1/log/$2.console" log="$1/log/$2.log"

# Only the errors at the console's end count: systemd also reports harmless ones, and goes on.
fatal_console_error() {
  awk '
    tolower($0) ~ /failed|refusing|cannot|error|exiting pid 1/ { if (first == "") first = $0; next }
    { first = "" }
    END { print first }' "$console" 2>/dev/null | grep -a .
}

# LXC goes on without the controllers of a cgroup.
lxc_error() {
  grep -ahs ' ERROR ' "$log" | grep -avm 1 'Could not enable .* controllers' | sed -E 's/^.* ERROR +[^ ]+ - [^ ]+ - //' | grep .
}

first_error() {
  grep -hs . "$refusal" ||
    fatal_console_error ||
    lxc_error ||
    echo "it stopped, and neither $console nor $log names an error"
}

# A node writes its own console, so escape sequences must not reach the user's terminal.
first_error | sed -E 's/\x1b\[[0-9;?]*[A-Za-z]//g' | tr '\n' ' ' | tr -d '[:cntrl:]' | cut -c 1-500 | sed -E 's/[ .]+$//'
