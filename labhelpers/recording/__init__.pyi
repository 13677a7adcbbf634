from .analysis.audit import Account
from .analysis.outage import measure_outage
from .analysis.times import Phase
from .analysis.wording import Outage
from .collectors.sampler import Sampler
from .collectors.workload_launcher import Client, ClientSpec
from .session import Session
from .storage import Follower, Recording, RecordingWriter

__all__ = [
    "Account",
    "Client",
    "ClientSpec",
    "Follower",
    "Outage",
    "Phase",
    "Recording",
    "RecordingWriter",
    "Sampler",
    "Session",
    "measure_outage",
]
