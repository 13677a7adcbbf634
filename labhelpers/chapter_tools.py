"""The public names that declare a chapter's tasks, and those that only one or two chapters need."""

from __future__ import annotations

from pkgutil import resolve_name
from typing import Any

_LOCATIONS = {
    "ChapterSpec": "labhelpers.course.toolkit.chapter:ChapterSpec",
    "NotDoneError": "labhelpers.course.toolkit.tasks:NotDoneError",
    "task": "labhelpers.course.toolkit.own_tasks:task",
    "MONITORING": "labhelpers.course.authoring.catalogue:MONITORING",
    "PLAYBOOK": "labhelpers.lab.nodes.topology:PLAYBOOK",
    "alerts": "labhelpers.course.chapters.ch23_monitoring.prometheus_alerts:",
    "client_routing": "labhelpers.course.chapters.ch17_client_routing.route_comparison:",
    "commit_times": "labhelpers.course.chapters.ch91_slow_faults.commit_times:",
    "consumer": "labhelpers.course.chapters.ch24_logical_slot_failover.consumer_audit:",
    "designs": "labhelpers.course.chapters.ch27_cluster_design.simulated_designs:",
    "scratch_lab": "labhelpers.lab.lab:scratch_lab",
    "site_loss": "labhelpers.course.chapters.ch92_sites.trials:",
    "slow_faults": "labhelpers.course.chapters.ch91_slow_faults.trials:",
    "virtual_ip": "labhelpers.course.chapters.ch25_virtual_ip.address_experiment:",
    "watchdog": "labhelpers.incidents.watchdog_process:",
}
"""Where each name is defined, as ``module:attribute``. Without an attribute, the name is the module itself."""

__all__ = list(_LOCATIONS)


def __getattr__(name: str) -> Any:
    """Import a name at its first use, so that a chapter does not wait for the libraries of the others."""
    if name not in _LOCATIONS:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return resolve_name(_LOCATIONS[name])


def __dir__() -> list[str]:
    return __all__
