"""The commands of ``workshop``: where each one's code is, and its help.

This module needs only Python's standard library: ``./workshop --help`` answers before anything is installed.
"""

from __future__ import annotations

import sys
import textwrap
from dataclasses import dataclass

from labhelpers.common.command_hints import program
from labhelpers.common.i18n import tr

AS_IT_STANDS = "\b\n"
"""Begins a paragraph that click does not rewrap."""


@dataclass(frozen=True, slots=True)
class CommandHelp:
    """A command. Its help begins with ``summary``, which is also in the list of all commands. Then come ``more``, one
    string a paragraph, and ``examples``: what to type after ``workshop``, and what that does. ``code`` is the module of
    ``labhelpers.cli`` and the object in it.

    Options and arguments are described where they are declared: ``help=tr("…")``.
    """

    code: str
    summary: str
    more: tuple[str, ...] = ()
    examples: tuple[tuple[str, str], ...] = ()

    @property
    def help(self) -> str:
        width = max(len(typed) for typed, _ in self.examples)
        lines = (
            f"  {program()} {typed:{width}}  # {meaning}" if meaning else f"  {program()} {typed}"
            for typed, meaning in self.examples
        )
        heading = tr("Examples:")
        return "\n\n".join((self.summary, *self.more, "\n".join((f"{AS_IT_STANDS}{heading}", *lines))))


GROUPS: dict[str, dict[str, CommandHelp]] = {
    tr("Start"): {
        "start": CommandHelp(
            "start:start",
            tr("Build the lab and open the course in JupyterLab."),
            (tr("An existing lab is used as it is. JupyterLab listens on this machine only and asks for a token."),),
            (("start", ""),
             ("start --no-browser", tr("on a server: print the address")),
             ("start --port 8889", tr("where 8888 is taken"))),
        ),
        "doctor": CommandHelp(
            "doctor:doctor",
            tr("Check this machine, and say how to fix what is missing."),
            (tr("Nothing is installed or changed."),),
            (("doctor", ""),),
        ),
    },
    tr("Lab"): {
        "up": CommandHelp(
            "lab:up",
            tr("Build the lab, or bring it back with its data."),
            (tr("It is done when SSH answers on every node."),),
            (("up", tr("after a reboot, too")),
             ("up --lab second", tr("another lab beside it"))),
        ),
        "stop": CommandHelp(
            "lab:stop",
            tr("Stop the nodes and keep all their data."),
            (tr("An incident under way ends with it."),),
            (("stop", ""), ("up", tr("start them again"))),
        ),
        "down": CommandHelp(
            "lab:down",
            tr("Remove the lab; its named saves and the image stay."),
            (tr("In a terminal, it first says what will be lost, and asks for confirmation."),),
            (("down", ""),
             ("down --purge", tr("its saves too"))),
        ),
        "status": CommandHelp(
            "lab:status",
            tr("Show the nodes, the cluster and current incidents."),
            (tr(
                "It says why a member does not follow or why there is no leader, and names an interrupted `goto` or "
                "`save`."
            ),),
            (("status", ""), ("status --json", tr("for a program"))),
        ),
        "labs": CommandHelp(
            "lab:labs",
            tr("List this machine's labs, with their state and size."),
            (),
            (("labs", ""),),
        ),
        "ssh": CommandHelp(
            "ssh:ssh",
            tr("Open a shell on a node, or run a command there."),
            (tr("Everything after NODE is passed through unchanged; the exit status is the command's."),),
            (("ssh pg-1", ""),
             ("ssh pg-1 sudo -u postgres psql", tr("one command"))),
        ),
        "ssh-config": CommandHelp(
            "ssh:ssh_config",
            tr("Print an OpenSSH configuration for the nodes."),
            (),
            (("ssh-config >> ~/.ssh/config", tr("then: ssh pg-1")),),
        ),
    },
    tr("Course"): {
        "check": CommandHelp(
            "check:check",
            tr("Check the steps of a chapter."),
            (tr(
                "Without a number, it goes through the chapters up to the first step that is not done. The exit "
                "status is 1 if something is not as it should be."
            ),),
            (("check 03", ""),
             ("check 03 --hint", tr("with the next hint")),
             ("check 03 --solution", tr("with the command to type"))),
        ),
        "challenge": CommandHelp(
            "challenge:challenge",
            tr("Find and repair a fault from its symptom."),
            (tr(
                "The present state is saved first. Find the cause and repair it in another terminal; the challenge "
                "ends by itself once the lab is right and stays right. After an interruption, the same command "
                "continues it."
            ),),
            (("challenge", tr("list them")),
             ("challenge noon-reboot", tr("begin one")),
             ("challenge --hint", tr("a hint for the present one")),
             ("challenge --give-up", tr("put the lab back"))),
        ),
        "commission": CommandHelp(
            "challenge:commission",
            tr("Set the cluster up as a customer asks, and have it tested."),
            (tr("You choose the settings. The lab then breaks the cluster in three ways, and counts what clients "
                "lose. That takes up to five minutes."),),
            (("commission 11", tr("what the customer asks")),
             ("commission 11 --test", tr("have your settings tested")),
             ("commission --reset", tr("back to the course's settings"))),
        ),
        "shift": CommandHelp(
            "shift:shift",
            tr("Be on call: answer the pager, find the cause, repair it."),
            (tr("The present state is saved first. A shop writes all the time, and faults come at drawn moments. The "
                "shift goes on if you close the terminal; the same command returns to it."),
             tr("During a shift, the commands that you type on the nodes are recorded for its report.")),
            (("shift", tr("begin one, or return to it")),
             ("shift --exam --seed 7", tr("the same exam for everybody")),
             ("shift --cause network", tr("say what it was")),
             ("shift --give-up", tr("put the lab back"))),
        ),
        "packages": CommandHelp(
            "lab:packages",
            tr("Fetch the packages that chapters 19 and 20 install."),
            (tr("They come from other releases of Debian. Only the first call needs a network."),),
            (("packages", ""),),
        ),
        "progress": CommandHelp(
            "progress:progress",
            tr("Show what you have done and how good your predictions were."),
            (tr(
                "The lab's directory has a ledger, `ledger.jsonl`. It holds your answers to the course's questions, "
                "checks, hints, solutions, challenges and the measured outages, from JupyterLab and from `check` in "
                "a terminal. Neither what you type nor what a batch does is recorded."
            ),
             tr("It stays on this machine, and is removed with the lab.")),
            (("progress", ""),),
        ),
    },
    tr("States of the lab"): {
        "goto": CommandHelp(
            "snapshots:goto",
            tr("Go to where a chapter starts, or back to a save."),
            (tr("The present state is first kept as an automatic save; the last five of these stay."),),
            (("goto 07", tr("where chapter 07 starts")),
             ("goto before-lunch", tr("a save of yours")),
             ("goto fresh", tr("new nodes"))),
        ),
        "save": CommandHelp(
            "snapshots:save",
            tr("Keep the lab's present state under a name."),
            (tr("The nodes stop for a few seconds, then continue."),),
            (("save before-lunch", ""),
             ("goto before-lunch", tr("return to it"))),
        ),
        "saves": CommandHelp(
            "snapshots:list_saves",
            tr("List the saves; delete, export or import one."),
            (),
            (("saves", ""),
             ("saves --export before-lunch /tmp", tr("for somebody else")),
             ("saves --import FILE", tr("import it there"))),
        ),
    },
    tr("Incidents"): {
        "break": CommandHelp(
            "incident:break_",
            tr("Cause an incident."),
            (tr(
                "It strikes NODE or, without one, a suitable node, such as the present leader. It undoes itself "
                "after its time, or at once by `{program} heal`.", program=program()),),
            (("break", tr("list them")),
             ("break primary-frozen", ""),
             ("break primary-frozen --minutes 1", ""),
             ("break partition pg-1,e1 pg-2,pg-3,e2,e3", tr("pg-1 in the minority")))
        ),
        "heal": CommandHelp(
            "incident:heal",
            tr("Undo all incidents, and wait until the lab is healthy."),
            (tr("It also repairs what was frozen or stopped by hand. Settings that you changed stay."),
             ),
            (("heal", ""),),
        ),
    },
    tr("Your own cluster"): {
        "rehearse": CommandHelp(
            "simulate:rehearse",
            tr("Say what your own Patroni cluster will do after each fault."),
            (tr(
                "Patroni's own code runs on virtual time, with your settings: there is no lab, and nothing is touched. "
                "SOURCE is the configuration file of a member, or one for each; what `patronictl show-config` prints; "
                "or the address of a member's REST API, which is only read. Passwords in them are neither printed nor "
                "kept."
            ),),
            (("rehearse patroni.yml", ""),
             ("rehearse http://db1:8008", tr("a living cluster")),
             ("rehearse patroni.yml --against new.yml", tr("what would change")),
             ("rehearse patroni.yml --tell primary-frozen", tr("and why"))),
        ),
    },
    tr("Trainers"): {
        "warmup": CommandHelp(
            "lab:warmup",
            tr("Build the nodes' image, so that a class can start offline."),
            (),
            (("warmup", tr("on each machine, the day before")),),
        ),
        "run": CommandHelp(
            "run:run",
            tr("Run the course as a batch, and write a report."),
            (tr(
                "CHAPTER is a number (05); without one, the whole course is run. The present state is first kept as "
                "an automatic save. The lab is then put into the state that each chapter starts from. A chapter that "
                "builds on a failed one starts from a checkpoint, or is skipped if there is none. The exit status is "
                "0 only if every chapter passed."
            ),),
            (("run", tr("the whole course")),
             ("run 03 04 --language fr", ""),
             ("run --path two-hours", ""),
             ("run 07 -p ttl 60", tr("with another setting")),
             ("run 06 07 --repeat 20", tr("twenty runs and their summary")),
             ("run --resume", tr("continue after an interruption"))),
        ),
        "class": CommandHelp(
            "classroom:class_",
            tr("Teach a class, with a machine for each trainee."),
            (tr("The machines are in an Ansible inventory, class.yml. docs/trainers.md goes through a whole class."),),
            (("class check", tr("will these machines do?")),
             ("class setup", tr("the course and a lab on each")),
             ("class status --watch", tr("who is where, who is stuck")),
             ("class goto all 07", ""),
             ("class fetch ada", tr("a trainee's lab, opened here"))),
        ),
        "book": CommandHelp(
            "book:book",
            tr("Make the reading edition: HTML pages in both languages."),
            (tr(
                "A browser opens it without a network. For each chapter in each language, it takes the newest "
                "notebook that was executed completely. If there is none, it takes one that was executed in part or "
                "not at all, and the page says so."
            ),),
            (("run --language en", ""), ("run --language fr", ""), ("book", "")),
        ),
        "slides": CommandHelp(
            "slides:slides",
            tr("Make the slides of a class, one page a chapter and language."),
            (tr(
                "A browser opens them without a network. S opens the speaker's notes, and ?print-pdf after the page's "
                "address makes it ready to print. The charts come from the newest executed notebooks."
            ),),
            (("slides", ""), ("slides 06 07", tr("two chapters")), ("slides --from runs/2026-01-31_09-00-00", "")),
        ),
    },
    tr("Maintenance"): {
        "notebooks": CommandHelp(
            "notebooks:notebooks",
            tr("Generate the notebooks from notebooks/src."),
            (),
            (("notebooks", ""),),
        ),
        "test": CommandHelp(
            "testing:test",
            tr("Run the tests."),
            (tr("Without a PART, the default tier runs: the fast tier, the other unit and process tests, and one real "
                "lab. `fast` needs neither root nor a lab. `nbval` and `papermill` execute every notebook."),
             tr("The other parts are folders of tests/. static, unit, processes, simulation and fuzz need no lab; "
                "smoke, lab, live, browser, wrong_states, trials, image, fresh_machine and tour do. A PART may also "
                "be a file."),
             tr("A run removes only the labs that it created. The exit status is 0 only if a test passed and none "
                "failed.")),
            (("test fast", tr("two minutes, without a lab")),
             ("test nbval --language fr", tr("every French notebook")),
             ("test tests/unit/test_i18n.py", tr("one file")),
             ("test lab -k lifecycle", tr("some tests of a part"))),
        ),
    },
}  # fmt: skip
"""The commands by group, in the order in which the help lists them."""

CLASS_COMMANDS: dict[str, CommandHelp] = {
    "check": CommandHelp(
        "classroom:check",
        tr("Check whether the machines will do, before anything is installed."),
        (),
        (("class check", ""),),
    ),
    "setup": CommandHelp(
        "classroom:setup",
        tr("Put this course and a running lab on each machine."),
        (tr(
            "The nodes' image is built once, here, and copied. What is done already is not done again, so the same "
            "command continues after an interruption."
        ),),
        (("class setup", ""),
         ("class setup ada,bob", tr("only these"))),
    ),
    "cards": CommandHelp(
        "classroom:cards",
        tr("Make a page of login cards to print, one for each trainee."),
        (),
        (("class cards", ""),),
    ),
    "status": CommandHelp(
        "classroom:status",
        tr("Show each lab, how far its trainee is, and who is stuck."),
        (tr("It also writes class.html, a page with charts that needs no server."),),
        (("class status", ""),
         ("class status --watch", tr("all day; the page renews itself"))),
    ),
    "goto": CommandHelp(
        "classroom:goto",
        tr("Put labs in the state that a chapter starts from."),
        (tr("The present state of each is first kept as an automatic save."),),
        (("class goto all 07", ""),
         ("class goto ada,bob 05", "")),
    ),
    "heal": CommandHelp(
        "classroom:heal",
        tr("Undo all incidents on these machines."),
        (),
        (("class heal ada", ""),),
    ),
    "save": CommandHelp(
        "classroom:save",
        tr("Keep the present state of these labs under a name."),
        (),
        (("class save all before-lunch", ""),
         ("class goto all before-lunch", tr("return to it"))),
    ),
    "challenge": CommandHelp(
        "classroom:challenge",
        tr("Put the same fault into these labs."),
        (tr("Each trainee reads the symptom and goes on with `{program} challenge`.", program=program()),),
        (("class challenge all noon-reboot", ""),),
    ),
    "shift": CommandHelp(
        "classroom:shift",
        tr("Begin the same shift on call in these labs."),
        (tr("Each trainee gets the pages with `{program} shift`. The results are on the page of `class status`.",
            program=program()),),
        (("class shift all --exam --chapters 03-09", ""),),
    ),
    "run": CommandHelp(
        "classroom:run",
        tr("Run chapters as a batch on each machine, and write one report."),
        (tr(
            "The batches run on the machines themselves, so a lost connection or Ctrl-C here does not stop them. "
            "--resume looks at them again, and continues those that were interrupted."
        ),),
        (("class run 06 07", ""),
         ("class run 06 07 --repeat 20", tr("twenty runs on each machine")),
         ("class run --resume", tr("the last one, continued"))),
    ),
    "fetch": CommandHelp(
        "classroom:fetch",
        tr("Open a trainee's lab here, as it stands."),
        (tr(
            "It comes as a save, and takes the place of your own lab, which is kept and comes back with `class return`."
            " The trainee's lab goes on."
        ),),
        (("class fetch ada", ""),
         ("class return ada", tr("send it back, repaired"))),
    ),
    "return": CommandHelp(
        "classroom:return",
        tr("Send a lab that was fetched back to its trainee."),
        (tr("The trainee's present state is first kept as an automatic save."),),
        (("class return ada", ""),),
    ),
    "cloud-init": CommandHelp(
        "classroom:cloud_init",
        tr("Print user data for machines that set themselves up."),
        (),
        (("class cloud-init --repository URL --key ~/.ssh/id_ed25519.pub > user-data", ""),),
    ),
    "down": CommandHelp(
        "classroom:down",
        tr("Remove the labs; named saves and reports stay."),
        (),
        (("class down all", ""),),
    ),
}  # fmt: skip
"""The commands of ``workshop class``, in the order in which its help lists them."""

COMMANDS = {name: command for group in GROUPS.values() for name, command in group.items()}
NAMES_WIDTH = max(map(len, COMMANDS))


def introduction() -> str:
    """What the help begins with."""
    subject = tr("A course on PostgreSQL high availability, on a real cluster.")
    start = tr("Start here")
    short = tr("Only two hours? {program} goto 05, then chapters 05, 07 and 11", program=program())
    more = tr("Each command has its own help")
    completion = tr("Completion in bash")
    colon = tr(":")
    return (
        f"{subject}\n\n{AS_IT_STANDS}{start}{colon} {program()} start\n{short}\n"
        f"{more}{colon} {program()} goto --help\n"
        f'{completion}{colon} eval "$(_WORKSHOP_COMPLETE=bash_source {program()})"'
    )


def main(argv: list[str]) -> None:
    """``python -m labhelpers.cli.help_texts [COMMAND]``: the help without the options, which only click knows."""
    if argv and argv[0] in COMMANDS:
        _print_paragraphs(COMMANDS[argv[0]].help)
        print(tr("Its options are shown once {program} start has installed what is missing.", program=program()))
        return
    _print_paragraphs(introduction())
    for title, commands in GROUPS.items():
        print(f"{title}{tr(':')}")
        for name, command in commands.items():
            print(f"  {name:{NAMES_WIDTH}}  {command.summary}")
        print()


def _print_paragraphs(text: str) -> None:
    for paragraph in text.split("\n\n"):
        lines = paragraph.removeprefix(AS_IT_STANDS)
        print(lines if lines != paragraph else textwrap.fill(paragraph, 78), end="\n\n")


if __name__ == "__main__":
    main(sys.argv[1:])
