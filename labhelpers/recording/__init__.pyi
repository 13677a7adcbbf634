from .commit_audit import Account
from .outage import Outage, Phase, measure_outage
from .recording_file import Follower, Recording, RecordingWriter
from .sampler import Sampler
from .session import Session
from .workload_launcher import Client, ClientSpec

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
