# shellcheck shell=bash disable=SC2034
# Functions for the runbooks. Paths are Debian's, and a member's name is its host name.
use_instance() {  # VERSION-NAME PORT
  instance=$1 unit=patroni@$1 config=/etc/patroni/$1.yml keys=/postgresql-common/$1
  data=/var/lib/postgresql/${1/-//} conf_dir=/etc/postgresql/${1/-//} bin=/usr/lib/postgresql/${1%%-*}/bin
  isolated_log=/var/lib/postgresql/$1-isolated.log
  export PATRONICTL_CONFIG_FILE=$config PGPORT=$2 PGCONNECT_TIMEOUT=10
}
if [ -f /root/etcdctl.env ]; then
  # shellcheck disable=SC1091
  . /root/etcdctl.env
fi

# Guards. In a block with `set -e`, one that fails ends the block.
on() {  # NODE...
  trap 'if [ $? = 0 ]; then echo "DONE on $HOSTNAME"; else echo "STOPPED on $HOSTNAME: do not continue"; fi' EXIT
  trap 'exit 130' HUP INT TERM
  [[ " $* " == *" $HOSTNAME "* ]] || stop "this block is for: ${*:-no node, because its variable is empty}"
}
stop() { echo "STOP: $1" >&2; return 1; }
check() { wait_for 0 "$@"; }  # CLAIM COMMAND...
wait_for() {  # SECONDS CLAIM COMMAND...
  local deadline=$((SECONDS + $1)) attempts=0 output
  until output=$("${@:3}" 2>&1); do
    if ((SECONDS >= deadline)); then echo -n "${output:+$output$'\n'}"; stop "expected that $2"; return; fi
    ((attempts++)) || echo "Waiting up to $1 s until $2"
    sleep 1
  done
  echo "OK: ${2%% (*}"  # without a hint in parentheses
}

# PostgreSQL on this node, through its Unix socket.
as_postgres() { env -C ~postgres runuser -u postgres -- "$@"; }
psql() { as_postgres "$bin/psql" -X -v ON_ERROR_STOP=1 -P pager=off "$@"; }
pg_ctl() { as_postgres "$bin/pg_ctl" -D "$data" -t 600 "$@"; }
is_true() { [ "$(psql -Atc "select $1")" = t ]; }
is_primary() { is_true 'not pg_is_in_recovery()'; }
is_streaming() { is_true "status = 'streaming' from pg_stat_wal_receiver"; }
can_commit() {
  is_true "not pg_is_in_recovery() and (current_setting('synchronous_standby_names') = ''
    or exists (select from pg_stat_replication where sync_state in ('sync', 'quorum')))"
}
in_each_database() {  # executes its standard input
  local script names name
  script=$(cat) && names=$(psql -Atc 'select datname from pg_database where datallowconn') || return
  while read -r name; do PGDATABASE=$name psql -At <<< "$script" || return; done <<< "$names"
}
sends_wal_to() { is_true "state = 'streaming' from pg_stat_replication where application_name = '$1'"; }  # MEMBER
has_no_standby_except() {  # MEMBER...: a logical consumer's process has a database
  is_true "count(*) = 0 from pg_stat_activity
    where backend_type = 'walsender' and datid is null and application_name <> all(string_to_array('$*', ' '))"
}
is_stopped() { pg_ctl status > /dev/null 2>&1; [[ $? == [34] ]]; }
does_not_answer() { "$bin/pg_isready" -h "$1"; [ $? = 2 ]; }
has_logical_slots() {
  local names
  names=$(jq -r '.slots // {} | map_values(select(.plugin)) | keys | join(",")' "$data/patroni.dynamic.json") &&
    is_true "'{$names}' <@ array(select slot_name from pg_replication_slots
      where confirmed_flush_lsn is not null and wal_status <> 'lost')"
}
can_replicate_from() {  # MEMBER: with this node's password and TLS settings, as after a failover
  local host login options
  host=$(ask_dcs list -f json | jq -er ".[] | select(.Member == \"$1\").Host") &&
    login=$(to_json < "$config" | jq .postgresql.authentication.replication) &&
    options=$(jq -r '.user = .username | del(.username, .password) | to_entries[] | "\(.key)=\(.value)"' <<< "$login") &&
    PGPASSWORD=$(jq -r .password <<< "$login") psql -w "host=${host%:*} replication=true $options" -c IDENTIFY_SYSTEM
}
to_position() { echo $((16#${1%/*} * 2**32 + 16#${1#*/})); }  # LSN
print_position() {  # from the files: a restarted replica reports only what it has replayed, or accepts no connection
  local timeline lsn
  timeline=$(newest_timeline) && lsn=$(end_of_wal "$timeline") || return
  echo "$HOSTNAME: timeline $timeline, position $(to_position "$lsn") ($lsn)"
}
check_choice() {  # MEMBER TIMELINE POSITION FILE: the file holds what print_position printed here
  local own_timeline own_position
  IFS=' ,' read -r _ _ own_timeline _ own_position _ < "$4"
  if [ "$HOSTNAME" = "$1" ]; then
    check "the timeline and the position are those of $1" test "$2 $3" = "$own_timeline $own_position"
  else
    check "$HOSTNAME is not ahead of $1 (it has timeline $own_timeline, position $own_position)" \
      test $((own_timeline < ${2:-0} || own_timeline == ${2:-0} && own_position <= ${3:-0})) = 1
  fi
}
check_archiving() {
  local segment
  if is_true "current_setting('archive_mode') = 'off'"; then echo "NOTE: archive_mode is off"; return; fi
  segment=$(psql -Atc "select pg_walfile_name(pg_switch_wal() - 1) from pg_create_restore_point('runbook')")
  wait_for 120 "WAL is archived" is_true "last_archived_wal >= '$segment' collate \"C\" from pg_stat_archiver"
}
check_not_delayed() {  # also while PostgreSQL is stopped
  [ -e "$data/standby.signal" ] || return 0  # a promotion leaves the setting in postgresql.conf
  check "$HOSTNAME is not a delayed replica (this runbook does not cover one)" grep -x 0 \
    <(as_postgres "$bin/postgres" -D "$data" --config-file="$conf_dir/postgresql.conf" -C recovery_min_apply_delay)
}
check_subtransactions() {
  if is_true "current_setting('server_version_num')::int < 160000"; then
    echo "NOTE: before PostgreSQL 16, subtransactions cannot be checked: let long transactions end first"; return
  fi
  check "no open transaction has more than 64 subtransactions (let it end: a restarted replica would wait for it)" \
    is_true "count(*) = 0 from pg_stat_get_backend_idset() id, pg_stat_get_backend_subxact(id) where subxact_overflowed"
}
check_none_prepared() {  # one would stop pg_upgrade, and the creation of logical slots
  check "no transaction is prepared (commit or roll back those in pg_prepared_xacts)" \
    is_true 'count(*) = 0 from pg_prepared_xacts'
}
list_unlogged_tables() {
  in_each_database <<'SQL'
select format('NOTE: %s in the database %I is unlogged, and will be reset (SET LOGGED keeps its contents)',
  oid::regclass, current_database()) from pg_class where relpersistence = 'u' and relkind in ('r', 'S')
SQL
}
check_self_contained() {
  check "no tablespace or WAL directory is outside $data" \
    test -z "$(find "$data" -maxdepth 2 -type l -xtype d; findmnt --mountpoint "$data/pg_wal")"
}
check_free() {  # KILOBYTES DIRECTORY
  check "$2 has room for $(($1 / 1024 + 1)) MB" test "$1" -lt "$(df -k --output=avail "$2" | tail -n 1)"
}
check_room() {
  [ -d "$data" ] || return 0
  check_self_contained
  check "the disk has room for a second copy of $data" \
    test "$(du -sk "$data" | cut -f 1)" -lt "$(df -k --output=avail "$data" | tail -n 1)"
}

# WAL and timelines.
segments() {  # TEST...: the names of the WAL files that pass these tests of find, oldest first
  find "$data/pg_wal/" -maxdepth 1 -regextype egrep -regex '.*/[0-9A-F]{24}' "$@" -printf '%f\n' | sort
}
finished_segments() {  # TEST...: those before the last checkpoint, to which PostgreSQL no longer writes
  local redo
  redo=$(LC_ALL=C "$bin/pg_controldata" "$data" | sed -n 's/.*REDO WAL file: *//p') &&
    segments "$@" | awk -v redo="${redo:8}" 'substr($0, 9) "" < redo ""'
}
has_wal_for_slots() {  # a new replica's copy of a logical slot can begin before the replica's first WAL file
  local row size position
  has_logical_slots && row=$(psql -Atc "select pg_size_bytes(current_setting('wal_segment_size')),
    min(restart_lsn - '0/0') from pg_replication_slots where slot_type = 'logical'") || return
  IFS='|' read -r size position <<< "$row"
  [ -z "$position" ] || segments | grep "$(printf %08X%08X $((position >> 32)) $((position % 2**32 / size)))$"
}
newest_timeline() { local name; name=$(segments | tail -n 1) && echo $((16#${name:0:8})); }
end_of_wal() {  # TIMELINE: the newest files may be unused, and pg_waldump reports the end of the WAL as an error
  local file next last
  for file in $(segments -name "$(printf %08X "$1")*" | tac); do
    for last in ${next-} "$file"; do  # the last record may end in the next file
      grep -oP '^WAL statistics between \S+ and \K[^:]+' \
        <(LC_ALL=C "$bin/pg_waldump" --stats -p "$data/pg_wal" "$file" "$last" 2> /dev/null) && return
    done
    next=$file
  done
  stop "$data/pg_wal has no record of timeline $1"
}
check_archived_timeline() {  # STANZA: a recovery follows the archive's newest timeline, whoever has created it
  local id newest own
  id=$(as_postgres pgbackrest --stanza "$1" --log-level-console=warn --output json info | jq -er '.[0].archive[-1].id')
  newest=$(as_postgres pgbackrest --log-level-console=warn --filter '[.]history$' repo-ls "archive/$1/$id" | tail -n 1)
  newest=${newest:-00000001}
  newest=$((16#${newest:0:8}))
  if [ ! -d "$data/pg_wal" ]; then echo "NOTE: recovery will follow timeline $newest: was that the leader's?"; return; fi
  own=$(newest_timeline)
  check "the archive has no newer timeline (it has $newest, and $HOSTNAME has $own: set restore_options)" \
    test "$newest" -le "$own"
}
timeline_history() {  # TIMELINE: "TIMELINE POSITION" for the end of each of its ancestors
  local timeline lsn
  [ "$1" != 1 ] || return 0
  grep '^[0-9]' "$data/pg_wal/$(printf %08X "$1").history" |
    while read -r timeline lsn _; do echo "$timeline $(to_position "$lsn")"; done
}
print_history() {  # the system identifier, the timeline's history, and the present timeline and position
  local row system timeline lsn
  row=$(psql -At replication=database -c IDENTIFY_SYSTEM) && IFS='|' read -r system timeline lsn _ <<< "$row" &&
    echo "$system" && timeline_history "$timeline" && echo "$timeline $(to_position "$lsn")"
}
check_divergence() {  # FILE: compares this primary with what print_history printed on the orphan
  local text ours theirs row=1 fork end
  text=$(print_history)
  mapfile -t ours <<< "$text"
  mapfile -t theirs < "$1"
  check "the export comes from this cluster" test "${theirs[0]}" = "${ours[0]}"
  check "the exported data has a history of its own (it is on the leader's timeline: rewound, or copied?)" \
    test "${theirs[*]:1:${#theirs[@]}-2} ${theirs[-1]% *}" != "${ours[*]:1:${#ours[@]}-2} ${ours[-1]% *}"
  while ((row + 1 < ${#ours[@]} && row + 1 < ${#theirs[@]})) && [ "${ours[row]}" = "${theirs[row]}" ]; do ((++row)); done
  if [ "${ours[row]% *}" = "${theirs[row]% *}" ]; then
    fork=$((${ours[row]#* } < ${theirs[row]#* } ? ${ours[row]#* } : ${theirs[row]#* }))
  else
    fork=${ours[row - 1]#* }
  fi
  end=${theirs[-1]#* }
  if ((end > fork)); then
    printf 'DIVERGED: the orphan has %d bytes of WAL that the leader lacks, from %X/%X to its end on timeline %d\n' \
      $((end - fork)) $((fork >> 32)) $((fork % 2**32)) "${theirs[-1]% *}"
  else
    echo "NOTHING TO RESCUE: the leader's history contains all of the orphan's WAL"
  fi
}
check_last_primary() {  # MEMBER: compares this node's newest timeline with the last promotion that the DCS knows
  local history timeline own last name
  history=$(ask_dcs history -f json)
  last=$(jq -r '.[-1] // {TL: 0, LSN: 0} | "\(.TL) \(.LSN)"' <<< "$history")
  name=$(jq -r '.[-1]["New Leader"] // ""' <<< "$history")
  timeline=$(newest_timeline)
  own=$(echo 0 0; timeline_history "$timeline")
  own=${own##*$'\n'}
  check "the DCS knows of the promotion to $HOSTNAME's timeline $timeline" test "${own% *}" -le "${last% *}"
  [ "$HOSTNAME" = "$1" ] || return 0
  check "$1 was the last primary (patronictl history names ${name:-nobody})" test "${name:-$1} $last" = "$1 $own"
  [ -n "$name" ] || check "$1 was the last primary (it was a replica)" test ! -e "$data/standby.signal"
}

# The cluster, through patronictl, which finds certificates and passwords in Patroni's file.
ask_dcs() { timeout --foreground 30 patronictl "$@" || stop "patronictl $1 failed, or the DCS did not answer in 30 s"; }
to_json() { python3 -c 'import json, sys, yaml; json.dump(yaml.safe_load(sys.stdin), sys.stdout)'; }
file_matches() { to_json < "$1" | jq -e "$2" > /dev/null; }
dynamic_config() { ask_dcs show-config | to_json | jq -S '. // error("no dynamic configuration")'; }
config_matches() { dynamic_config | jq -e "$1" > /dev/null; }
members_match() {  # A member that Patroni 5 lists as Promoted holds the leader key, so it counts as the leader.
  local list
  list=$(ask_dcs list -f json) && jq -r '.[] | "\(.Member): \(.Role), \(.State)"' <<< "$list" &&
    jq -e "map(.Role |= sub(\"Promoted\"; \"Leader\")) | $1" <<< "$list" > /dev/null
}
role_of() { ask_dcs list -f json | jq -r ".[] | select(.Member == \"$1\").Role"; }
is_leader() { members_match "any(.Member == \"$1\" and .Role == \"Leader\" and .State == \"running\")"; }
has_leader_key() { members_match "any(.Member == \"$1\" and (.Role | test(\"Leader\")))"; }  # also in a standby cluster
has_taken_over() { is_primary || [ "$(role_of "$HOSTNAME")" = 'Standby Leader' ]; }
another_leads() { members_match "any(.Member != \"$HOSTNAME\" and .Role == \"Leader\" and .State == \"running\")"; }
has_no_leader() { members_match 'all(.Role | test("Leader") | not)'; }
has_decided() {  # the leader race has a winner, or this member has refused to be it
  members_match 'any(.Role | test("Leader"))' || journalctl -u "$unit" -n 4 -o cat | grep 'not the healthiest node'
}
are_healthy() {  # MEMBER...: each is the leader or the standby leader, or streams with at most 16 MB of lag
  members_match "(\"$*\" / \" \") - map(select(.Role == \"Leader\" and .State == \"running\" or
    .Role == \"Standby Leader\" and (.State | IN(\"running\", \"in archive recovery\")) or
    .State == \"streaming\" and (.[\"Lag in MB\"] // .[\"Replay Lag\"]) <= 16).Member) == []"
}
discarded_periods() {  # FROM/TO for each recovery to a time; TO is the next promotion whose time Patroni knows
  ask_dcs history -f json | jq -r '.[keys[]:] | select(.[0].Reason | test("^before [0-9]+-")) |
    (.[0].Reason[7:] | sub(" "; "T")) + "/" + (map(.Timestamp | select(length > 0))[0] // "now")'
}
check_not_paused() {
  check "the cluster is not paused (before you resume, read 'The cluster is paused' in messages.md)" \
    config_matches '.pause | not'
}
remove_scope() {  # SCOPE: if the DCS refuses, patronictl logs a traceback, but exits with 0
  local errors
  errors=$(printf '%s\nYes I am aware\n' "$1" | patronictl remove "$1" 2>&1 > /dev/null) &&
    [[ $errors != *Traceback* ]] || stop "$1 could not be removed: ${errors##*$'\n'}"
}
check_new_scope() {  # SCOPE: removing a cluster that does not exist needs the permission to write
  local hint="(does its etcd user have readwrite on ${keys%/*}/$1/?)"
  check "Patroni can read the DCS, and finds no cluster $1 $hint" grep uninitialized <(ask_dcs list "$1")
  check "Patroni can write the keys of $1 $hint" remove_scope "$1"
}

# Actions on this node.
check_patroni_is_stopped() {
  check "Patroni is stopped (is this step already done?)" test "$(systemctl show -P MainPID "$unit")" = 0
}
stop_member() {  # Patroni leaves PostgreSQL running if it has crashed, or if the cluster is paused
  echo "Stopping Patroni and PostgreSQL"
  systemctl stop "$unit"
  is_stopped || pg_ctl stop -m fast
  check "PostgreSQL is stopped" is_stopped
}
fence() {  # kills Patroni, because a hung one that resumed could rewind the data
  systemctl mask "$unit"
  if systemctl is-active -q "$unit"; then systemctl kill --kill-whom=main --signal=KILL "$unit"; fi
  is_stopped || pg_ctl stop -m immediate -W 2> /dev/null || true  # systemd may be faster
  wait_for 30 "PostgreSQL is stopped (if it hangs, power the machine off)" is_stopped
  systemctl try-restart 'vip-manager@*'
}
start_isolated() {  # OPTION...: without Patroni, replication or a network address
  [[ $data == *.orphan ]] || check_patroni_is_stopped || return
  is_stopped || pg_ctl stop -m fast
  rm -f "$isolated_log"
  pg_ctl start -t 86400 -l "$isolated_log" -o "--config-file=$conf_dir/postgresql.conf -c listen_addresses= \
    -c primary_conninfo= -c logging_collector=off -c log_destination=stderr -c lc_messages=C $*" ||
    { tail "$isolated_log"; stop "PostgreSQL did not start"; }
}
replay_own_wal() {  # OPTION...: as a replica, which writes no WAL; the archive could lead it onto another timeline
  local timeline
  timeline=$(newest_timeline)
  as_postgres touch "$data/standby.signal"
  echo "If the start hangs, and $isolated_log repeats 'waiting for WAL', see 'If a block stops'"
  start_isolated -c restore_command= -c "recovery_target_timeline=$timeline" -c recovery_min_apply_delay=0 "$@"
  wait_for 600 "all WAL is replayed (progress: $isolated_log)" \
    is_true "wait_event = 'RecoveryRetrieveRetryInterval' from pg_stat_activity where backend_type = 'startup'"
}
is_fenced() { [ "$(systemctl is-enabled "$unit")" = masked ]; }
open_orphan() {  # read-only, on a port of its own; psql and pg_ctl then refer to it, so call this in a subshell
  if [ ! -d "$data.orphan" ]; then
    check "$HOSTNAME is fenced" is_fenced
  elif [ -d "$data" ] && is_fenced; then
    stop "both $data and $data.orphan could be the orphan's data"; return
  else
    data=$data.orphan
  fi
  echo "Opening $data"
  check "no rewind or copy has begun in $data" test ! -e "$data/backup_label"
  PGPORT=$((PGPORT + 10000))
  replay_own_wal -c "data_directory=$data" -c "port=$PGPORT" -c "external_pid_file=$data.pid" -c archive_mode=off \
    -c lock_timeout=5s  # a transaction that was open keeps its exclusive locks: report a lock timeout
}
abort_transactions() {  # on the orphan: crash recovery, which keeps every commit and all WAL
  local data=$data
  if [ -d "$data.orphan" ]; then data=$data.orphan; else check "$HOSTNAME is fenced" is_fenced || return; fi
  is_stopped || pg_ctl stop -m fast || return
  rm -f "$data/standby.signal"
  check "the open transactions are aborted" as_postgres "$bin/postgres" --single -D "$data" \
    --config-file="$conf_dir/postgresql.conf" -c "data_directory=$data" -c archive_mode=off -c wal_keep_size=100TB \
    template1 < /dev/null
}
save_configuration() {  # SUFFIX: Debian's script that copies the leader deletes the configuration files and logs
  if [ -d "$conf_dir" ]; then cp -aT "$conf_dir" "/root/$instance-configuration.$1"; fi
  cp -aT /var/log/postgresql "/root/$instance-logs.$1"
}
set_aside() {  # SUFFIX
  check_patroni_is_stopped
  check "PostgreSQL is stopped" is_stopped
  check "there is no $data.$1 yet (is this step already done?)" test ! -e "$data.$1"
  save_configuration "$1"
  [ -d "$data" ] || return 0
  check_self_contained
  mv -vT "$data" "$data.$1"
}
wait_for_copy() {
  echo "A copy begins with a checkpoint; to speed that up, run on the leader: psql -c checkpoint"
  wait_for 300 "$HOSTNAME streams (progress: journalctl -u $unit)" is_streaming
}
wait_for_standby() {  # MEMBER, or "" for any: in the synchronous modes, only a synchronous standby can take over
  local role
  role=$(dynamic_config | jq -r 'if .synchronous_mode | IN(null, false, "off") then "Replica" else "Standby" end')
  wait_for 60 "${1:-a replica} can take over" members_match "any((.Member | test(\"^${1:-.*}$\")) and
    (.Role | test(\"$role\")) and .State == \"streaming\" and (.Tags.nofailover? // false | not))"
}
step_down() {  # a switchover to the replica that Patroni chooses
  check_archiving  # the next leader would not archive what this one leaves
  wait_for_standby ''
  psql -c checkpoint
  patronictl switchover --leader "$HOSTNAME" --force
  wait_for 60 "another member is the leader" another_leads
  wait_for 120 "$HOSTNAME streams" is_streaming
}
remove_keys() {  # a standby cluster's scope may differ from its instance's name
  local scope
  scope=$(to_json < "$config" | jq -er .scope)
  wait_for 90 "$scope has no leader" has_no_leader
  remove_scope "$scope"
  echo "Removed $scope from the DCS"
}
block_role() {  # ROLE: the checkpoint also flushes asynchronous commits
  psql -c "alter role $1 nologin"
  wait_for 30 "$1 has no session" \
    is_true "count(pg_terminate_backend(pid, 5000)) = 0 from pg_stat_activity where usename = '$1'"
  check "no other role is writing (block it too)" \
    is_true "count(backend_xid) = 0 from pg_stat_activity where backend_type = 'client backend'"
  check_none_prepared
  psql -c checkpoint
}
leave_service() {  # MEMBER...: stops this member once the others are healthy, after a switchover if it leads
  local node others=()
  for node; do [ "$node" = "$HOSTNAME" ] || others+=("$node"); done
  check_not_paused
  wait_for 600 "the other members are healthy: ${others[*]}" are_healthy "${others[@]}"
  if is_primary; then step_down; else check "another member is the leader" another_leads; fi
  stop_member
}
edit_file() {  # SED_ARGUMENT...: replaces Patroni's file if the result is valid, and keeps the old one with a ~
  cp -p "$config" "$config.new"
  sed -i "$@" "$config.new"
  check "the edited file is valid YAML" file_matches "$config.new" .scope
  mv -b "$config.new" "$config"
}
