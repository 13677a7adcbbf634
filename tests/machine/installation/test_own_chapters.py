"""``class setup`` ships a trainer's chapters to one trainee's machine. The trainer's machine is this one."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path

from tests.machine.installation.conftest import typed
from tests.support.fresh_machine import USER, FreshMachine
from tests.support.own_chapter import add_chapter_without_lab, save_chapter, type_in

HOME = f"/home/{USER}"
SHIPPED = "/usr/local/share/patroni-workshop/chapters"
SERVER = "systemctl show -P MainPID workshop-jupyterlab"


def test_class_gets_the_chapters_and_their_corrections_and_nothing_else(tmp_path: Path) -> None:
    folder, key = save_chapter(tmp_path), tmp_path / "key"
    add_chapter_without_lab(folder)
    (folder / "offer.md").write_text("confidential")
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)

    def as_trainer(commands: str) -> str:
        result = type_in(tmp_path, commands)
        assert result.returncode == 0, result.stdout + result.stderr
        return result.stdout

    with FreshMachine("trixie", 17) as machine:
        machine.let_in(key.with_suffix(".pub").read_text())
        host = {
            "ansible_host": machine.address,
            "ansible_user": USER,
            "ansible_ssh_private_key_file": str(key),
            "ansible_ssh_common_args": f"-o UserKnownHostsFile={tmp_path}/known_hosts",
        }
        (tmp_path / "class.yml").write_text(json.dumps({"all": {"hosts": {"ada": host}}}))
        assert "1 of 1 runs passed" in as_trainer(
            "workshop class setup\nworkshop class goto all 51\nworkshop class run 51"
        )
        files = typed(machine, "find * -type f", cwd=SHIPPED).split()
        assert sorted(files) == ["50_acme.md", "50_acme.py", "51_sums.md", "51_sums.py", "figures/acme.svg"]
        assert "?? notebooks" not in typed(machine, "git status --short", cwd=f"{HOME}/patroni-workshop")

        server = typed(machine, SERVER, cwd=HOME)
        as_trainer("workshop class setup\nWORKSHOP_CHAPTERS= workshop class setup")
        assert typed(machine, SERVER, cwd=HOME) == server

        as_trainer("sed -i s/wants/demands/ acme/50_acme.md\nrm acme/51_*\nworkshop class setup")
        notebooks = f"{HOME}/patroni-workshop/notebooks/mine/en"
        assert typed(machine, "grep -l 'Acme demands' 5*; ls 5*", cwd=notebooks).split() == ["50_acme.ipynb"] * 2
