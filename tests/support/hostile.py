"""Settings on people's machines that must not affect a lab, for tests with and without a lab."""

from __future__ import annotations

import os
import pwd
from collections import ChainMap
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path


@dataclass(frozen=True)
class Setting:
    """A user's environment variables, files in the home and working directories, and earlier shell commands."""

    environ: dict[str, str] = field(default_factory=dict)
    home: dict[str, str] = field(default_factory=dict)
    here: dict[str, str] = field(default_factory=dict)
    shell: str = ":"

    def arrange(self, home: Path, here: Path) -> None:
        for directory, files in ((home, self.home), (here, self.here)):
            directory.mkdir(exist_ok=True)
            for name, text in files.items():
                (directory / name).parent.mkdir(parents=True, exist_ok=True)
                (directory / name).write_bytes(text.replace("HOME", str(home)).encode("latin-1"))

    def environment(self, home: Path) -> dict[str, str]:
        return {**os.environ, "HOME": str(home), **self.environ}


FABRIC = "port: 2222\nuser: nobody\ngateway: 192.0.2.1\nconnect_kwargs: {key_filename: /tmp/theirs}\n"
IMPORTED = "open('HOME/imported', 'w')\n"

SETTINGS = {
    "ssh": Setting(
        home={
            ".ssh/config": '# caf\xe9\nMatch exec "touch HOME/ran"\n  User nobody\n'
            "Host *\n  Port 2222\n  ProxyJump 192.0.2.1\n  HostName 192.0.2.2\n  ControlPath /tmp/theirs\n"
            "Match final all\n  ProxyCommand false\n",
            ".fabric.yml": FABRIC, ".fabric.yaml": FABRIC, ".invoke.yml": FABRIC, ".fabric.json": '{"port": 2222}',
        },
        here={"fabric.yml": FABRIC, "invoke.yml": FABRIC},
        environ={"INVOKE_RUN_ECHO": "1", "INVOKE_RUN_DRY": "1", "FABRIC_USER": "nobody"},
    ),
    "libpq": Setting(
        environ={
            "PGSERVICE": "elsewhere", "PGSSLMODE": "verify-full", "PGREQUIREAUTH": "none", "PGGSSENCMODE": "require",
            "PGOPTIONS": "-c default_transaction_read_only=on -c search_path=none", "PGPASSFILE": "/dev/zero",
            "PGTARGETSESSIONATTRS": "standby", "PGHOST": "192.0.2.1", "PGCHANNELBINDING": "require",
        },
        home={
            ".pgpass": "*:*:*:*:wrong\n", ".pg_service.conf": "[elsewhere]\nhost=192.0.2.1\n",
            ".postgresql/root.crt": "none", ".postgresql/postgresql.crt": "none", ".postgresql/postgresql.key": "none",
        },
    ),
    "ansible": Setting(
        environ={
            "ANSIBLE_STDOUT_CALLBACK": "absent", "ANSIBLE_REMOTE_USER": "nobody", "ANSIBLE_LIBRARY": "/tmp",
            "ANSIBLE_CONFIG": "/dev/zero", "ANSIBLE_STRATEGY": "absent", "ANSIBLE_INVENTORY": "/dev/null",
        },
        home={".ansible.cfg": "[defaults]\nstdout_callback = absent\n"},
        here={"ansible.cfg": "[defaults]\nstdout_callback = absent\n"},
    ),
    "python": Setting(
        environ={
            "PYTHONSTARTUP": "/tmp/theirs.py", "BASH_ENV": "/tmp/theirs.sh", "PERL5OPT": "-Mstrict",
            "APT_CONFIG": "/dev/null", "TMPDIR": "/nonexistent",
        },
        here={f"{name}.py": IMPORTED for name in ("random", "json", "sitecustomize", "labhelpers/__init__")},
    ),
    "proxy": Setting(
        environ=dict.fromkeys(("http_proxy", "HTTP_PROXY", "all_proxy", "HTTPS_PROXY"), "http://192.0.2.1:3128")
    ),
    "Latin-1": Setting(
        environ={"LC_ALL": "fr_FR.ISO-8859-1", "PYTHONIOENCODING": "latin-1", "PYTHONUTF8": "0",
                 "WORKSHOP_LANGUAGE": "fr"}
    ),
    "C": Setting(
        environ={"LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0", "WORKSHOP_LANGUAGE": "fr"}
    ),
    "umask": Setting(shell="umask 077"),
    "limits": Setting(shell="ulimit -n 256"),
}  # fmt: skip
"""The settings, by subject."""

LOCALES = ("Latin-1", "C")


def together(subjects: Iterable[str]) -> Setting:
    """Merge the settings of these subjects."""
    settings = [SETTINGS[subject] for subject in subjects]
    merged = {
        kind: dict(ChainMap(*(getattr(setting, kind) for setting in settings))) for kind in ("environ", "home", "here")
    }
    return Setting(**merged, shell="; ".join(setting.shell for setting in settings))


def as_ones_own(home: Path) -> list[str]:
    """Return a command prefix, to be run as root, that changes the SSH configuration for that command only.

    ``home`` becomes the home directory in the user database, which OpenSSH reads, and its ``.ssh/config`` also
    replaces ``/etc/ssh/ssh_config``.
    """
    me = pwd.getpwuid(os.getuid())
    users = Path("/etc/passwd").read_text(encoding="utf-8")
    (home / "passwd").write_text(users.replace(f":{me.pw_dir}:", f":{home}:"), encoding="utf-8")
    script = (
        f'mount --bind {home}/passwd /etc/passwd && mount --bind {home}/.ssh/config /etc/ssh/ssh_config && exec "$@"'
    )
    return ["unshare", "--mount", "sh", "-c", script, "own"]
