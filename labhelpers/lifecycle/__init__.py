"""Builds, stops, snapshots and destroys a whole lab, together with its incidents and recordings.

Start with ``up.ensure_up``, ``stop.stop`` and ``down.destroy``; snapshots are in the subpackage ``snapshots``.
"""
