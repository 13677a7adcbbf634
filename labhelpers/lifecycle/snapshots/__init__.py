"""Saves and restores the whole lab in seconds, with disks, DCS and data, for ``snapshot`` and ``goto``.

saves          saves the lab, returns to a save, deletes saves
transition     how a lab goes from one state to another: look, build, stop, switch, start
generations    one set of disks for all nodes, and the link to the one in use
records        the records on the disk: all saves, and the one that the lab was put at
errors         the errors of saves

compatibility  what a save needs of a lab: image, nodes, addresses, room on the disk
inspection     the lab's present state, and whether anybody has changed it
node_starter   starts the nodes in parallel, with retries
disks          the program that root runs: it builds and surveys the nodes' disks

arrival        the result of a goto or a save, with the way back
interrupted    finds an interrupted command, and says what to do
archive        a save as a file, for another machine
"""
