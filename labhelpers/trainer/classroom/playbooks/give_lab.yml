# Fetches each machine's lab as it stands, as a save, into the folder `into` on this machine. The lab goes on.
- name: Fetch the labs
  hosts: all
  gather_facts: false
  strategy: free
  environment:
    WORKSHOP_LANGUAGE: "{{ spoken | default('en') }}"
  vars:
    archive: ~/.patroni-workshop-lab.tar.gz
  tasks:
    - name: Save the lab
      ansible.builtin.shell:
        cmd: |
          exists() { ./workshop snapshots --json | grep -q '"name": "{{ save }}"'; }
          if exists; then ./workshop snapshots --delete {{ save }}; fi
          # A lab that is broken may not come up again. The save is made all the same.
          ./workshop snapshot {{ save }} || exists
        chdir: ~/patroni-workshop
      changed_when: true

    - name: Pack the save
      ansible.builtin.shell:
        cmd: ./workshop snapshots --export {{ save }} {{ archive }}
        chdir: ~/patroni-workshop
      changed_when: true

    - name: Fetch the save
      ansible.builtin.fetch:
        src: "{{ archive }}"
        dest: "{{ into }}/{{ inventory_hostname }}.tar.gz"
        flat: true

    - name: Remove the packed save
      ansible.builtin.file:
        path: "{{ archive }}"
        state: absent
