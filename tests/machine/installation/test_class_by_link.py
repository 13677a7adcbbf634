"""Two trainees' machines behind one gateway, opened in Chromium. The trainer's machine is this one.

The tests follow each other as a class does. The course that is shipped is this clone's last commit.
"""

from __future__ import annotations

import datetime
import json
import os
import re
import ssl
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

import httpx2
import pytest
from playwright.sync_api import Browser, Page, expect, sync_playwright

from labhelpers.common.schemas import LinksJson
from labhelpers.common.waiting import timeout_factor, wait_until
from tests.machine.installation.conftest import typed
from tests.support.documents import read_document
from tests.support.fresh_machine import USER, FreshMachine
from tests.support.jupyterlab import (
    PATIENCE_MILLISECONDS,
    SCREENSHOTS,
    JupyterLab,
    await_in_page,
    await_kernel,
    launch,
    open_terminal,
    opened,
    page_of,
    ran,
    run_cell,
)
from tests.support.leaked_secrets import leaks

DOMAIN = "class.test"
HOME = f"/home/{USER}"
CLONE = f"{HOME}/patroni-workshop"
TRAINEES = ("ada", "bob")
TOKEN = re.compile(rb"\b[a-z2-9]{4}(?:-[a-z2-9]{4}){4}\b")
PANEL = """from labhelpers import open_lab
from labhelpers.widgets import panel
panel.open(open_lab(), "etcd-node-lost");"""


@dataclass
class Class:
    """The machines by name, the trainer's directory, and what the tests have seen so far."""

    machines: dict[str, FreshMachine]
    directory: Path
    links: dict[str, str] = field(default_factory=dict)
    tokens: set[str] = field(default_factory=set)
    """All that were ever given out."""
    in_processes: set[bytes] = field(default_factory=set)
    """Whatever looked like a token in a process's arguments or environment."""

    def workshop(self, *words: str, status: int = 0) -> str:
        """Run a command of ``workshop class`` with every log switched on, and return its standard output."""
        logs = self.directory / "logs"
        variables = {
            "WORKSHOP_LOG": f"{logs}/workshop",
            "ANSIBLE_LOG_PATH": f"{logs}/ansible",
            "ANSIBLE_VERBOSITY": "4",
        }
        process = subprocess.run(
            [sys.executable, "-m", "labhelpers.cli", "class", *words],
            cwd=self.directory,
            env={**os.environ, **variables, "WORKSHOP_LANGUAGE": "en"},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )
        assert process.returncode == status, process.stdout + process.stderr
        with (logs / "terminal").open("a") as terminal:
            terminal.write(process.stderr + ("" if "--json" in words else process.stdout))
        return process.stdout

    def make_links(self, *words: str, status: int = 0) -> LinksJson:
        with self._watching_processes():
            document = read_document(self.workshop("links", "--json", *words, status=status), LinksJson)
        self.links |= {link["machine"]: link["url"] for link in document["links"]}
        self.tokens |= {self.token(name) for name in self.links}
        return document

    def token(self, name: str) -> str:
        return self.links[name].partition("#")[2]

    def status(self, name: str, path: str = "/api/contents", **headers: str) -> int:
        """Return the status of a request to the gateway, whose certificate must be from the CA that was fetched."""
        site = f"{name}.{DOMAIN}"
        trust = ssl.create_default_context(cafile=self.directory / "class" / "gateway-ca.crt")
        with httpx2.Client(verify=trust, trust_env=False, timeout=60) as client:
            url = f"https://{self.machines['gateway'].address}{path}"
            return client.get(url, headers={"Host": site, **headers}, extensions={"sni_hostname": site}).status_code

    def opens(self, name: str, token: str | None = None) -> bool:
        return self.status(name, Authorization=f"token {token or self.token(name)}") == 200

    def on(self, name: str, command: str) -> str:
        return typed(self.machines[name], command, cwd=HOME)

    @contextmanager
    def _watching_processes(self) -> Iterator[None]:
        """This machine sees the processes of all others, which are its containers."""
        done = threading.Event()

        def watch() -> None:
            while not done.wait(0.1):
                for file in (f"/proc/{pid}/{name}" for pid in os.listdir("/proc") for name in ("cmdline", "environ")):  # noqa: PTH208
                    with suppress(OSError):  # not a process, or it has ended
                        self.in_processes.update(TOKEN.findall(Path(file).read_bytes()))

        watcher = threading.Thread(target=watch)
        watcher.start()
        try:
            yield
        finally:
            done.set()
            watcher.join()


def from_now(seconds: float) -> str:
    return f"{datetime.datetime.now() + datetime.timedelta(seconds=seconds):%Y-%m-%d %H:%M:%S}"


@pytest.fixture(
    scope="module", params=["trixie", pytest.param("bookworm", marks=pytest.mark.long)], ids="gateway-{}".format
)
def lesson(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> Iterator[Class]:
    directory = tmp_path_factory.mktemp("trainer")
    (directory / "logs").mkdir()
    key = directory / "key"
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
    with ExitStack() as stack:
        suites = {"gateway": request.param, "ada": "trixie", "bob": "trixie"}
        machines = {
            name: stack.enter_context(FreshMachine(suite, host))
            for host, (name, suite) in enumerate(suites.items(), 11)
        }
        for machine in machines.values():
            machine.let_in(key.with_suffix(".pub").read_text())
        hosts = {name: {"ansible_host": machine.address} for name, machine in machines.items()}
        hosts["bob"]["language"] = "fr"
        variables = {
            "ansible_user": USER,
            "ansible_ssh_private_key_file": str(key),
            "ansible_ssh_common_args": f"-o UserKnownHostsFile={directory}/known_hosts",
        }
        (directory / "class.yml").write_text(json.dumps({"all": {"vars": variables, "hosts": hosts}}))
        lesson = Class(machines, directory)
        for name in TRAINEES:  # the tests' helpers need `window.jupyterapp`
            config = json.dumps({"LabApp": {"expose_app_in_browser": True}})
            lesson.on(name, f"mkdir -p .jupyter && echo '{config}' >.jupyter/jupyter_lab_config.json")
        lesson.on("ada", "sudo dpkg --remove git")  # so that the set-up has to install it
        machines["ada"].begin_automatic_updates()
        lesson.workshop("setup")
        machines["gateway"].begin_automatic_updates()
        assert lesson.make_links("--domain", DOMAIN, "--until", from_now(86400), "--own-ca")["problems"] == {}
        yield lesson


@pytest.fixture(scope="module")
def browser(lesson: Class) -> Iterator[Browser]:
    with sync_playwright() as playwright:
        resolve = f"--host-resolver-rules=MAP *.{DOMAIN} {lesson.machines['gateway'].address}"
        browser = launch(playwright, resolve, "--no-proxy-server")
        yield browser
        browser.close()


@contextmanager
def visiting(browser: Browser, link: str) -> Iterator[Page]:
    """``Class.status`` verifies the certificates; Chromium has no option for another CA."""
    with page_of(browser, ignore_https_errors=True) as page:
        page.goto(link)
        try:
            yield page
        except Exception:
            page.screenshot(path=SCREENSHOTS / "class-by-link-failure.png")
            raise


def type_in_terminal(page: Page, command: str) -> None:
    await_kernel(page)  # the notebook takes the focus when it has loaded
    open_terminal(page)
    terminal = "[...window.jupyterapp.shell.widgets('main')].find(widget => widget.content?._term)?.content._term"
    await_in_page(page, f"window.jupyterapp && {terminal}?.buffer.active.cursorX > 0")  # the prompt
    page.keyboard.type(f"{command}\n")


@contextmanager
def connected_until_the_end(page: Page) -> Iterator[None]:
    """A WebSocket is authenticated only when it opens. This one must be closed by what the block does."""
    opened(page)
    page.evaluate("() => { window.socket = new WebSocket(`wss://${location.host}/api/events/subscribe`) }")
    await_in_page(page, "socket.readyState === WebSocket.OPEN")
    yield
    await_in_page(page, "socket.readyState === WebSocket.CLOSED")


@pytest.mark.parametrize(("name", "language"), [("ada", "en"), ("bob", "fr")])
def test_a_link_opens_the_course_with_a_terminal(lesson: Class, browser: Browser, name: str, language: str) -> None:
    assert lesson.token(name) in (lesson.directory / "class" / "links.html").read_text()
    with visiting(browser, lesson.links[name]) as page:
        opened(page)
        assert f"workshop-{language}" in page.url and lesson.token(name) not in page.url
        [cookie] = [cookie for cookie in page.context.cookies() if cookie["name"].startswith("username")]
        assert cookie["secure"] and cookie["httpOnly"] and cookie["domain"] == f"{name}.{DOMAIN}"
        type_in_terminal(page, "sudo hostname >~/typed")
        machine = lesson.machines[name]
        wait_until(lambda: machine.run("cat typed").stdout.strip() == machine.name, goal="the command", timeout=60)


@pytest.mark.parametrize("name", TRAINEES)
def test_the_panel_shows_the_lab_and_heals_it(lesson: Class, browser: Browser, name: str) -> None:
    site = f"https://{name}.{DOMAIN}"
    clone = Path(f"{lesson.machines[name].root}{CLONE}")
    path = JupyterLab(site, "", clone).write_notebook("panel", PANEL)
    lesson.on(name, f"sudo chown -R {USER}: {CLONE}/notebooks")
    with visiting(browser, lesson.links[name]) as page:
        opened(page)
        page.goto(f"{site}/lab/workspaces/panel/tree/{path}?reset")
        opened(page)
        await_kernel(page)
        ran(run_cell(page, PANEL))
        chip = page.locator(".workshop-chip", has_text="e2")
        expect(chip).to_be_visible(timeout=PATIENCE_MILLISECONDS)
        lesson.on(name, "sudo lxc-freeze e2")
        expect(chip).to_have_class("workshop-chip frozen", timeout=PATIENCE_MILLISECONDS)
        page.screenshot(path=SCREENSHOTS / f"class-by-link-{name}.png")
        page.locator(".workshop-panel button.workshop-heal").click()
        wait_until(lambda: "RUNNING" in lesson.on(name, "sudo lxc-info --state e2"), goal="e2 thawed", timeout=60)


def test_one_token_does_not_open_the_other_machine(lesson: Class, browser: Browser) -> None:
    assert lesson.opens("ada") and lesson.opens("bob")
    assert not lesson.opens("bob", lesson.token("ada")) and not lesson.opens("ada", lesson.token("bob"))
    assert lesson.status("ada") == 403
    with visiting(browser, lesson.links["ada"].replace(lesson.token("ada"), lesson.token("bob"))) as page:
        expect(page.get_by_text("incomplete or no longer valid")).to_be_visible(timeout=PATIENCE_MILLISECONDS)
    # Jupyter itself would let this request in: it does not check the origin of one that has the token.
    assert lesson.status("bob", Authorization=f"token {lesson.token('bob')}", Origin=f"https://ada.{DOMAIN}") == 403


def test_only_the_gateway_reaches_jupyterlab_and_it_reaches_nothing_else(lesson: Class) -> None:
    address = lesson.machines["ada"].address
    with pytest.raises(httpx2.ConnectError):
        httpx2.get(f"http://{address}:8888/api", trust_env=False)
    ssh = f"sudo ssh -i /var/lib/workshop-gateway/key -o StrictHostKeyChecking=no {USER}@{address}"
    gateway = lesson.machines["gateway"]
    assert gateway.run(f"{ssh} true").returncode == 1, "/bin/false runs instead; a refused login would be 255"
    assert "administratively prohibited" in gateway.run(f"{ssh} -W localhost:22").stdout


def test_the_gateway_refuses_a_machine_with_another_host_key(lesson: Class) -> None:
    """It is the expected key that is changed, because all machines of these tests have the same."""
    file, restart = "/etc/workshop-gateway/bob.env", "sudo systemctl restart workshop-link@bob"
    other_key = (lesson.directory / "key.pub").read_text().split()[1]
    lesson.on("gateway", f"sudo sed -i.right 's|AAAA[^\"]*|{other_key}|' {file} && {restart}")
    journal = "sudo journalctl -u workshop-link@bob"
    wait_until(lambda: "Host key verification failed" in lesson.on("gateway", journal), goal="a refusal", timeout=30)
    assert not lesson.opens("bob")
    lesson.on("gateway", f"sudo mv {file}.right {file} && {restart}")
    wait_until(lambda: lesson.opens("bob"), goal="Bob's link", timeout=30)


def test_ssh_tunnel_reaches_the_same_jupyterlab_as_the_link(lesson: Class) -> None:
    output = typed(lesson.machines["ada"], "./workshop start", cwd=CLONE)
    assert f"http://localhost:8888/workshop?token={lesson.token('ada')}" in output


def test_repeated_class_setup_changes_no_link_and_restarts_no_server(lesson: Class) -> None:
    def servers() -> list[str]:
        units = {"gateway": "caddy", "ada": "workshop-jupyterlab"}
        return [lesson.on(name, f"systemctl show -P InvocationID {unit}") for name, unit in units.items()]

    before = servers()
    lesson.workshop("setup", "ada")
    assert f"ada.{DOMAIN}" in lesson.workshop("links")
    assert servers() == before and lesson.opens("ada") and lesson.opens("bob")


def test_a_link_survives_a_reboot_and_a_power_cut(lesson: Class, browser: Browser) -> None:
    lesson.machines["gateway"].reboot()
    lesson.machines["bob"].reboot(power_cut=True)
    lesson.machines["ada"].reboot()
    with visiting(browser, lesson.links["ada"]) as page:  # the gateway's page waits for the machine
        page.wait_for_url("**/lab/**", timeout=5 * PATIENCE_MILLISECONDS)
        opened(page)
    wait_until(lambda: lesson.opens("bob"), goal="Bob's JupyterLab", timeout=300, every=1)


@pytest.mark.parametrize("name", TRAINEES)
def test_lab_restarts_with_the_machine_and_outlives_jupyterlab(lesson: Class, name: str) -> None:
    lesson.on(name, "sudo systemctl stop workshop-jupyterlab")
    document = json.loads(typed(lesson.machines[name], "./workshop status --json", cwd=CLONE))
    lesson.on(name, "sudo systemctl start workshop-jupyterlab")
    assert {node["state"] for node in document["nodes"]} == {"running"}
    wait_until(lambda: lesson.opens(name), goal="JupyterLab", timeout=120, every=1)


def test_revoked_link_and_cookie_stay_invalid_after_a_new_link_is_issued(lesson: Class, browser: Browser) -> None:
    old_token = lesson.token("ada")
    with visiting(browser, lesson.links["ada"]) as page:
        with connected_until_the_end(page):
            lesson.workshop("revoke", "ada")
        assert not lesson.opens("ada") and lesson.opens("bob")
        cookies = "; ".join(f"{cookie['name']}={cookie['value']}" for cookie in page.context.cookies())
    lesson.make_links("ada")
    assert lesson.opens("ada") and not lesson.opens("ada", old_token)
    assert "username" in cookies and lesson.status("ada", Cookie=cookies) == 403


def test_link_is_revoked_even_if_its_machine_refuses_the_trainers_login(lesson: Class) -> None:
    old_token = lesson.token("bob")
    lesson.on("bob", "mv .bashrc bashrc && echo 'exit 1' >.bashrc")
    lesson.workshop("revoke", "bob", status=1)
    assert not lesson.opens("bob")
    assert list(lesson.make_links("bob", status=1)["problems"]) == ["bob"] and not lesson.opens("bob")
    Path(f"{lesson.machines['bob'].root}{HOME}/bashrc").replace(f"{lesson.machines['bob'].root}{HOME}/.bashrc")
    lesson.make_links("bob")
    assert lesson.opens("bob") and not lesson.opens("bob", old_token)


def test_a_link_expires_with_its_open_connections(lesson: Class, browser: Browser) -> None:
    [link, _] = lesson.make_links("ada", "--until", from_now(90 * timeout_factor()))["links"]
    until = datetime.datetime.fromisoformat(link["until"])
    with visiting(browser, link["url"]) as page, connected_until_the_end(page):
        wait_until(lambda: not lesson.opens("ada"), goal="the link's expiry", timeout=120, every=1)
        assert abs((datetime.datetime.now().astimezone() - until).total_seconds()) < 10 * timeout_factor()
    lesson.on("gateway", "sudo systemctl restart workshop-link@ada")  # as at a reboot
    state = "systemctl show -P ActiveState workshop-link@ada"
    wait_until(lambda: lesson.on("gateway", state).strip() == "inactive", goal="the tunnel's end", timeout=30)
    assert not lesson.opens("ada") and lesson.opens("bob")


def test_links_are_invalid_after_class_down(lesson: Class, browser: Browser) -> None:
    with visiting(browser, lesson.links["bob"]) as page, connected_until_the_end(page):
        lesson.workshop("down", "all")
    with visiting(browser, lesson.links["bob"]) as page:
        expect(page.get_by_text("Votre machine ne répond pas")).to_be_visible(timeout=PATIENCE_MILLISECONDS)
    for name in TRAINEES:
        assert not lesson.opens(name)
        assert lesson.machines[name].run("systemctl is-enabled workshop-jupyterlab").stdout.strip() == "disabled"
        assert "workshop-gateway" not in lesson.on(name, "cat .ssh/authorized_keys")
        assert lesson.token(name) not in lesson.on(name, "cat .config/patroni-workshop/jupyterlab/token")
        assert json.loads(typed(lesson.machines[name], "./workshop labs --json", cwd=CLONE))["labs"] == []


def test_no_token_was_logged_or_seen_in_a_process(lesson: Class) -> None:
    token = lesson.token("ada")
    lesson.on("gateway", "sudo rm /etc/workshop-gateway/pages/en.html")  # Caddy logs only errors without a page
    assert lesson.status("ada", f"/lab?token={token}", Referer=f"https://ada.{DOMAIN}/?token={token}") != 200
    wait_until(lambda: "http.log.error" in lesson.on("gateway", "sudo journalctl -u caddy"), goal="a log", timeout=10)
    logs = lesson.directory / "logs"
    for name in lesson.machines:
        (logs / f"journal-{name}").write_text(lesson.on(name, "sudo journalctl --all --output=json"))
    assert "ansible" in (logs / "journal-ada").read_text() and "Copy the token" in (logs / "ansible").read_text()

    places = [logs, lesson.machines["gateway"].root / "etc" / "workshop-gateway"]
    for machine in lesson.machines.values():
        places += [machine.root / "var/log", Path(f"{machine.root}{HOME}/.local/state")]
    assert leaks({token: token for token in lesson.tokens}, places) == []
    assert not lesson.in_processes & {token.encode() for token in lesson.tokens}
