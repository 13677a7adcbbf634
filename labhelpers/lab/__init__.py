"""The lab as a whole.

lab         one lab: access to its nodes and services
labs        all labs of this machine
provision   builds and removes the nodes with Ansible
lab_lock    lets one command at a time change a lab
ownership   which user a lab belongs to, and how another takes it over
ledger      the record of what the trainee has done
packages    those of other Debian releases, for the chapters on upgrades
on_call     whether a shift runs, and whether it is an exam
doctor      what this machine lacks for a lab
"""
