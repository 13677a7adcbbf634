"""A class: many trainees, each with a machine of their own, and one trainer.

The trainer's list of machines is an ordinary Ansible inventory. Ansible reaches them over SSH. What is done on a
machine is a playbook in ``playbooks/``; ``ansible-playbook -i class.yml`` runs it as well.

inventory   who sits at which machine
preflight   whether a machine will do, before anything is installed there
shipping    what the machines get: the course and the nodes' image
ansible     runs a playbook on all machines, and returns the answer of each
status      the state of every lab, and what each trainee has done
batches     runs chapters on all machines, and sums up their reports
exchange    a trainee's lab, opened here and sent back
standing    what a seat's documents say: how far it is, and since when somebody has been stuck
figures     adds up the class: progress, everybody's outage, predictions
page        ``class.html``: the class at a glance; the login cards
login       how a person comes to a seat
cloud_init  user data for a machine that sets itself up
selection   which class a command is for, and how a message names it
"""

from __future__ import annotations
