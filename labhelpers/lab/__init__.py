"""Gives access to one lab: its nodes, the services on them, and the diagnosis of its cluster.

Start with ``open_lab`` in ``labhelpers.lab.lab``. Building, stopping and destroying a lab is in
``labhelpers.lifecycle``.
"""
