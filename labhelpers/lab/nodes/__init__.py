"""The lab's machines, and this one.

topology          which nodes there are: names, roles, addresses
containers        the nodes' LXC containers: state, start, stop, freeze
container_states  their state, read from the kernel's files
ssh               commands on them
remote_command    how such a command is written, so that no login shell gets into it
host              this machine: the only module that becomes root
local_commands    commands on this machine, with their output streamed
"""
