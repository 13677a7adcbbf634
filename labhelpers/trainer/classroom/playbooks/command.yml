# Runs a command of the workshop on each machine; its last line is the answer.
#   ANSIBLE_INJECT_FACT_VARS=False ansible-playbook -i class.yml command.yml -e '{"words": ["goto", "07"]}'
- name: Run a command of the workshop
  hosts: all:!gateway
  gather_facts: false
  strategy: free
  environment:
    WORKSHOP_LANGUAGE: "{{ workshop_language | default('en') }}"
  tasks:
    - name: "{{ words | join(' ') }}"
      ansible.builtin.command:
        argv: "{{ ['./workshop'] + words }}"
        expand_argument_vars: false
        chdir: ~/patroni-workshop
      changed_when: true
