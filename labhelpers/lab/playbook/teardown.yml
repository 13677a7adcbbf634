# Destroys the lab and all that belongs to it; the image, the named snapshots and the recordings stay: sudo ansible-playbook -i inventory.yml teardown.yml
- name: Destroy the lab
  hosts: localhost
  connection: local
  gather_facts: false
  vars:
    here: "{{ playbook_dir | quote }}"
  tasks:
    - name: Remove the nodes
      ansible.builtin.raw: env {{ settings }} {{ here }}/files/nodes.sh remove
      changed_when: false

    - name: Take down the network
      ansible.builtin.raw: env {{ settings }} {{ here }}/files/network.sh down
      changed_when: false

    - name: Remove the lab's files
      ansible.builtin.raw: env {{ settings }} PYTHON={{ ansible_playbook_python | quote }} {{ here }}/files/nodes.sh forget
      changed_when: false
