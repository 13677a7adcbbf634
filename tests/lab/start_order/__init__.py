"""On real nodes: heal, up, snapshot and goto start a cluster without a leader, and lose no commit."""
