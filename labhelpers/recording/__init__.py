"""Records a lab: the nodes' states, the holder of the leader key, what clients could write, and the resulting outage.

This package is internal. Its public parts are ``labhelpers.experiment``, which starts recordings, and
``labhelpers.charts``.

The recording:

session           one recording, from its start to its account
recordings        a recording's file: written while things happen, and readable at any time
records           the observations in a recording, one data class for each kind
marks             the marks on its time axis, each with its prediction
standstills       when the recording's own processes did not run
early_end         one recording of a lab at a time, which ends when the lab is put into another state or removed
latest_recording  the latest recording, and the panel's place for its chart
interactive       whether a person is watching
lease_settings    the lease's length and the client's pace, which a batch can set

Observers:

sampler            samples the whole lab four times a second
patroni_sample     reads the answer to ``GET /patroni``
postgres_probe     asks PostgreSQL directly while Patroni does not answer
leader_key_watch   follows the leader key through a watch on etcd, and logs its changes for the panel
incident_follower  notices incidents, whoever injects them
manual_freezes     nodes frozen manually
node_logs          events from the nodes' own logs

Clients:

client          a client that writes as an application does, in a process of its own
client_process  starts and stops a client

Results:

outage      the outage, and where its seconds went
accounting  what happened to every commit
cost        all seconds without a commit, and all lost commits
invariants  checks what must hold, and reports the rest
findings    the data of a recording for a batch's report

The names in ``__init__.pyi`` are imported at their first use, because a client is a separate process that must start
quickly.
"""

from __future__ import annotations

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)
