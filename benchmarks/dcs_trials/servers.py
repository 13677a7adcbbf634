"""Starts a real Consul cluster or Kubernetes control plane, with the default timing of each."""

from __future__ import annotations

import json
import threading
import time
from typing import Any

import httpx2

from benchmarks.dcs_trials.machines import UNPRIVILEGED, Machines, run
from labhelpers.common.waiting import wait_until
from labhelpers.simulation import SimulatedCluster

START_SECONDS = 120
SCOPE = "trial"
TOKEN = "trial"
SERVICE_ADDRESS = "10.96.0.1"
_http = httpx2.Client(verify=False, trust_env=False, timeout=2)


def get_json(url: str, method: str = "GET", **options: Any) -> Any:
    """Return the body of a successful response, or None if there is none."""
    try:
        return _http.request(method, url, **options).raise_for_status().json()
    except httpx2.HTTPError:
        return None


class Consul:
    """An agent on each machine; those on the DCS's machines are servers."""

    programs = ("consul",)

    def __init__(self, machines: Machines, cluster: SimulatedCluster) -> None:
        self._machines, self._cluster = machines, cluster
        for name in cluster.machines:
            self.start(name)
        wait_until(self.leader, goal="a Consul leader", timeout=START_SECONDS, every=0.5)

    def start(self, name: str) -> None:
        machines, servers = self._machines, self._cluster.etcd
        role = ("-server", f"-bootstrap-expect={len(servers)}") if name in servers else ()
        machines.start(
            name, "consul", "agent", *role, f"-node={name}", f"-data-dir={name}.consul", "-client=0.0.0.0",
            f"-bind={machines.addresses[name]}", "-disable-host-node-id", "-hcl=disable_update_check=true",
            "-retry-interval=1s", *(f"-retry-join={machines.addresses[server]}" for server in servers),
        )  # fmt: skip

    def leader(self) -> str | None:
        """Return the leader of the servers, once all of them vote."""
        address = self._machines.addresses[self._cluster.etcd[0]]
        servers = (get_json(f"http://{address}:8500/v1/operator/raft/configuration") or {}).get("Servers", ())
        if sum(server["Voter"] for server in servers) < len(self._cluster.etcd):
            return None
        return next((server["Node"] for server in servers if server["Leader"]), None)

    def patroni_section(self, member: str) -> dict[str, Any]:
        settings = self._cluster.dcs
        host = self._machines.addresses[settings.consul_server or member]
        return {"consul": {"host": host, "checks": list(settings.checks), "consistency": settings.consistency}}


class Kubernetes:
    """etcd and an API server on each control plane node, and a Pod object for each member. There is no kubelet.

    The Service ``kubernetes`` is routed as kube-proxy routes it: each new connection goes to a random endpoint.
    """

    programs = ("kube-apiserver",)

    def __init__(self, machines: Machines, cluster: SimulatedCluster) -> None:
        self._machines, self._cluster = machines, cluster
        self._addresses = [machines.addresses[name] for name in cluster.etcd]
        self._write_credentials()
        for name in cluster.etcd:
            peers = ",".join(f"{peer}=http://{machines.addresses[peer]}:2380" for peer in cluster.etcd)
            url = f"http://{machines.addresses[name]}"
            machines.start(
                name, "etcd", f"--name={name}", f"--initial-cluster={peers}", f"--listen-peer-urls={url}:2380",
                f"--initial-advertise-peer-urls={url}:2380", f"--listen-client-urls={url}:2379",
                f"--advertise-client-urls={url}:2379",
            )  # fmt: skip
            self.start(name)
        endpoints = sorted(self._addresses)
        wait_until(lambda: self._endpoints() == endpoints, goal="all API servers", timeout=START_SECONDS, every=1)
        for name in cluster.members:
            metadata = {"name": name, "labels": {"application": "patroni", "cluster-name": SCOPE}}
            pod = {"metadata": metadata, "spec": {"containers": [{"name": "patroni", "image": "none"}]}}
            assert self._call(self._addresses[0], "pods", "POST", json=pod), f"no Pod {name}"
        self._route(endpoints)
        threading.Thread(target=self._follow_endpoints, args=(endpoints,), daemon=True).start()

    def start(self, name: str) -> None:
        address = self._machines.addresses[name]
        self._machines.start(
            name, "kube-apiserver", f"--etcd-servers=http://{address}:2379", f"--advertise-address={address}",
            "--tls-cert-file=tls.crt", "--tls-private-key-file=tls.key", "--token-auth-file=tokens.csv",
            "--service-account-key-file=tls.key", "--service-account-signing-key-file=tls.key",
            "--service-account-issuer=https://trial", "--service-cluster-ip-range=10.96.0.0/24",
            "--disable-admission-plugins=ServiceAccount",
        )  # fmt: skip

    def _write_credentials(self) -> None:
        folder = self._machines.folder
        run(
            *UNPRIVILEGED, "openssl", "req", "-x509", "-newkey", "rsa:2048",
            "-nodes", "-subj", "/CN=trial", "-keyout", folder / "tls.key", "-out", folder / "tls.crt",
        )  # fmt: skip
        (folder / "tokens.csv").write_text(f"{TOKEN},patroni,1\n")
        server = {"server": f"https://{SERVICE_ADDRESS}:443", "insecure-skip-tls-verify": True}
        kubeconfig = {
            "contexts": [{"name": SCOPE, "context": {"cluster": SCOPE, "user": SCOPE}}],
            "clusters": [{"name": SCOPE, "cluster": server}],
            "users": [{"name": SCOPE, "user": {"token": TOKEN}}],
        }
        (folder / ".kube").mkdir()
        (folder / ".kube/config").write_text(json.dumps(kubeconfig))

    def _call(self, address: str, path: str, method: str = "GET", **options: Any) -> Any:
        url = f"https://{address}:6443/api/v1/namespaces/default/{path}"
        return get_json(url, method, headers={"Authorization": f"Bearer {TOKEN}"}, **options)

    def _endpoints(self) -> list[str] | None:
        """Return the addresses behind the Service, from the first API server that answers."""
        for _ in self._addresses:
            if endpoints := self._call(self._addresses[0], "endpoints/kubernetes"):
                return sorted(entry["ip"] for subset in endpoints.get("subsets", ()) for entry in subset["addresses"])
            self._addresses.append(self._addresses.pop(0))
        return None

    def _follow_endpoints(self, routed_endpoints: list[str]) -> None:
        while len(self._addresses) > 1:
            time.sleep(1)
            if (endpoints := self._endpoints()) and endpoints != routed_endpoints:
                self._route(routed_endpoints := endpoints)

    def _route(self, endpoints: list[str]) -> None:
        targets = ", ".join(f"{number}: {address}" for number, address in enumerate(endpoints))
        choice = f"numgen random mod {len(endpoints)} map {{ {targets} }}"
        rule = f"ip daddr {SERVICE_ADDRESS} tcp dport 443 dnat to {choice} : 6443"
        for name in self._cluster.members:
            self._machines.set_rules(
                name, "service", f"chain output {{\ntype nat hook output priority -100\n{rule}\n}}"
            )

    def leader(self) -> str | None:
        """Return the node of etcd's leader."""
        for name in self._cluster.etcd:
            status = get_json(f"http://{self._machines.addresses[name]}:2379/v3/maintenance/status", "POST", json={})
            if status and status["leader"] == status["header"]["member_id"]:
                return name
        return None

    def patroni_section(self, member: str) -> dict[str, Any]:
        settings = self._cluster.dcs
        section = {
            "context": SCOPE,
            "labels": {"application": "patroni"},
            "pod_ip": self._machines.addresses[member],
            "use_endpoints": settings.use_endpoints,
            "bypass_api_service": settings.bypass_api_service,
        }
        return {"kubernetes": section}
