# Starts `workshop run` on each machine as a systemd unit of its own, which a lost connection does not stop. The same
# again starts nothing where it still runs or has finished, and continues it where it was interrupted.
#   ANSIBLE_INJECT_FACT_VARS=False ansible-playbook -i class.yml start_batch.yml -e '{"directory": "runs/monday", "words": ["06", "07"]}'
- name: Start the batches
  hosts: all:!gateway
  gather_facts: false
  strategy: free
  tasks:
    - name: Start the batch
      ansible.builtin.shell:
        chdir: ~/patroni-workshop
        cmd: |
          set -eu
          unit=workshop-class
          directory={{ directory | quote }}
          case $(systemctl show -P ActiveState $unit) in
            active | activating | deactivating)
              other=$(systemctl show -P Description $unit)
              [ "$other" != "$directory" ] || exit 0
              echo "workshop: {{ busy | default('another batch is under way there') }}: $other" >&2
              exit 1 ;;
          esac
          if [ -e "$directory/order.json" ]; then
            ! .venv/bin/python -c 'if True:
              import pathlib, sys
              from labhelpers.trainer.batch.resume import is_unfinished, read_request
              directory = pathlib.Path(sys.argv[1])
              sys.exit(is_unfinished(read_request(directory), directory))
            ' "$directory" || exit 0 # it has come to its end
            set -- --resume "$directory"
          else
            set -- --output "$directory" {{ words | map('quote') | join(' ') }}
          fi
          mkdir -p "$directory"
          rm -f "$directory/exited" # of the time before
          as_root=; [ "$(id -u)" = 0 ] || as_root=sudo
          $as_root systemd-run --quiet --collect --unit $unit --description "$directory" \
            --uid "$(id -u)" --gid "$(id -g)" --working-directory "$PWD" -p EnvironmentFile=-/etc/environment \
            --setenv HOME="$HOME" --setenv WORKSHOP_LANGUAGE={{ workshop_language | default('en') }} \
            sh -c 'directory=$1; shift; ./workshop run "$@" >"$directory/log" 2>&1; echo $? >"$directory/exited"' \
            batch "$directory" "$@"
      changed_when: true
