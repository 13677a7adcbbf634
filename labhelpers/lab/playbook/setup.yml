# Builds the lab, or brings it back after a reboot: sudo ansible-playbook -f 7 -i inventory.yml setup.yml
# Each task may be repeated. The tasks loop on this machine rather than over SSH: seven nodes in seconds. They are
# `raw`, the command as it stands: a module each would cost more time than what it does.
- name: Build the lab
  hosts: localhost
  connection: local
  gather_facts: false
  vars:
    here: "{{ playbook_dir | quote }}"
  tasks:
    - name: Look whether anything is in the way
      ansible.builtin.raw: env {{ settings }} python3 {{ here }}/files/preflight.py
      changed_when: false
      tags: look

    - name: Warm up the image
      ansible.builtin.raw: env {{ settings }} {{ here }}/warmup.sh
      register: warmup
      changed_when: false

    - name: Bring up the network
      ansible.builtin.raw: env {{ settings }} {{ here }}/files/network.sh up
      changed_when: false

    - name: Create the nodes
      ansible.builtin.raw: env {{ settings }} {{ here }}/files/nodes.sh create {{ warmup.stdout_lines[-1] }}
      changed_when: false

    - name: Start the nodes
      tags: start
      ansible.builtin.raw: env {{ settings }} {{ here }}/files/nodes.sh start
      changed_when: false
