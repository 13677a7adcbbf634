from .accounting import Account
from .client_process import Client, ClientSpec
from .outage import Layer, Outage, measure_outage
from .recordings import Follower, Recording, RecordingWriter
from .sampler import Sampler
from .session import Session, recording, start

__all__ = [
    "Account",
    "Client",
    "ClientSpec",
    "Follower",
    "Layer",
    "Outage",
    "Recording",
    "RecordingWriter",
    "Sampler",
    "Session",
    "measure_outage",
    "recording",
    "start",
]
