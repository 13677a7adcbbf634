# The nodes' names, roles and addresses: Ansible and labhelpers both read them here. (Chapters and their checks name
# nodes too.)
# Another lab on the same machine: -e lab=scratch -e network=10.0.4   (workshop up --lab NAME chooses a network by itself)
all:
  vars:
    lab: main                    # the lab's name: a lower-case letter, then letters, digits, hyphens; 11 at most
    network: 10.0.3              # the first three numbers of the lab's /24; the machine itself is .1
    client_host: 250             # the host number of the client whose link to the leader can be cut
    # The versions: a name from editions.txt, such as -e edition=next. A lab keeps those with which it was created.
    edition: "{{ lookup('file', state ~ '/labs/' ~ lab ~ '/edition', errors='ignore') or 'default' }}"
    apt_mirror: ""               # Debian's mirror; empty: the one that this machine uses, where it is a Debian
    apt_source: ""               # one more line of sources.list for the nodes
    state: /var/lib/patroni-workshop
    # What follows from the above, as labhelpers/lab/nodes/topology.py has it too, and all of it as the scripts read it.
    prefix: "{{ 'w%02x%02x' | format(network.split('.')[1] | int, network.split('.')[2] | int) }}"
    bridge: "{{ 'lxcbr0' if lab == 'main' else prefix ~ '-br' }}"
    lxc_path: "{{ '/var/lib/lxc' if lab == 'main' else state ~ '/labs/' ~ lab ~ '/lxc' }}"
    settings: >-
      LAB={{ lab | quote }} NETWORK={{ network | quote }} BRIDGE={{ bridge }} PREFIX={{ prefix }}
      STATE={{ state | quote }} LXC_PATH={{ lxc_path | quote }} NODES={{ groups['nodes'] | join(' ') | quote }}
      EDITION={{ edition | quote }} APT_MIRROR={{ apt_mirror | quote }} APT_SOURCE={{ apt_source | quote }}
      {% for node in groups['nodes'] %}ADDRESS_{{ node | replace('-', '_') }}={{ hostvars[node].address }} {% endfor %}
  children:
    nodes:
      vars:
        ansible_host: "{{ address }}"
        ansible_user: root
        ansible_ssh_private_key_file: "{{ state }}/labs/{{ lab }}/keys/id_ed25519"
        ansible_ssh_common_args: -F none -o UserKnownHostsFile={{ state }}/labs/{{ lab }}/keys/known_hosts -o HostKeyAlias={{ inventory_hostname }} -o IdentitiesOnly=yes
        ansible_python_interpreter: /usr/bin/python3
      children:
        etcd:
          hosts:
            e1: {address: "{{ network }}.101"}
            e2: {address: "{{ network }}.102"}
            e3: {address: "{{ network }}.103"}
        postgres:
          hosts:
            pg-1: {address: "{{ network }}.201"}
            pg-2: {address: "{{ network }}.202"}
            pg-3: {address: "{{ network }}.203"}
        backups:
          hosts:
            backup: {address: "{{ network }}.204"}
