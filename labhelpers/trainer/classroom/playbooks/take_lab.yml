# Sends a save, the file `archive`, to each machine, and puts the lab there into its state. What was there is kept first.
- name: Return the labs
  hosts: all
  gather_facts: false
  strategy: free
  environment:
    WORKSHOP_LANGUAGE: "{{ spoken | default('en') }}"
  tasks:
    - name: Copy the save
      ansible.builtin.copy:
        src: "{{ archive }}"
        dest: ~/.patroni-workshop-lab.tar.gz
        mode: "600"

    - name: Import the save
      ansible.builtin.shell:
        cmd: |
          set -eu
          if ./workshop snapshots --json | grep -q '"name": "{{ save }}"'; then ./workshop snapshots --delete {{ save }}; fi
          ./workshop snapshots --import ~/.patroni-workshop-lab.tar.gz
          rm ~/.patroni-workshop-lab.tar.gz
        chdir: ~/patroni-workshop
      changed_when: true

    - name: Go to the save
      ansible.builtin.command:
        argv: [./workshop, goto, "{{ save }}"]
        chdir: ~/patroni-workshop
      changed_when: true
