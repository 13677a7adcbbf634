"""The magics ``%challenge``, ``%case_study`` and ``%shift``, for practice outside the guided chapters."""

from __future__ import annotations

from pathlib import Path

from IPython.core.magic import line_magic, magics_class
from IPython.core.magic_arguments import argument
from IPython.display import HTML, display

from labhelpers.course.challenges.commands import answer
from labhelpers.course.challenges.state import reminder
from labhelpers.jupyter.magics.arguments import parse, with_arguments
from labhelpers.jupyter.magics.base import WorkshopMagics
from labhelpers.jupyter.widgets.display import markup
from labhelpers.lab import exam


@magics_class
class ChallengeMagics(WorkshopMagics):
    """The magics that mirror ``workshop challenge``, ``workshop case-study`` and ``workshop shift``."""

    @with_arguments
    @argument("name", nargs="?", metavar="NAME", help="a challenge; without it they are listed")
    @argument("--seed", type=int, help="draw the same values as somebody else")
    @argument("--hint", action="store_true", help="give the next hint")
    @argument("--status", action="store_true", help="repeat the symptom, and say since when")
    @argument("--give-up", action="store_true", help="put the lab back to what it was before")
    @line_magic
    def challenge(self, line: str) -> None:
        """Break something in the lab, tell its symptom, and wait until you have repaired it in a terminal."""
        args = parse(self.challenge, line)
        try:
            answer(self.session.lab_name(), self.session.lab, print, **vars(args))
        except KeyboardInterrupt:
            print(reminder(self.session.lab()) or "")

    @with_arguments
    @argument("chapter", nargs="?", metavar="NN", help="a chapter; without it they are listed")
    @argument("--test", action="store_true", help="break the cluster in three ways, and judge it")
    @argument("--seed", type=int, help="draw the same faults as somebody else")
    @argument("--reset", action="store_true", help="undo your changes since the case study began")
    @line_magic
    def case_study(self, line: str) -> None:
        """Tell what a customer asks for, or test whether your settings give it."""
        from labhelpers.course.case_studies import runner

        args = parse(self.case_study, line)
        runner.answer(
            self.session.lab,
            print,
            args.chapter,
            test=args.test,
            reset=args.reset,
            seed=args.seed,
            show_page=_show_page,
        )

    @with_arguments
    @argument("--minutes", type=int, choices=range(3, 121), metavar="N", help="how long at most (default: 45)")
    @argument("--seed", type=int, help="draw the same faults as somebody else")
    @argument("--chapters", metavar="LIST", help="only their faults (default: the chapters done)")
    @argument("--exam", action="store_true", help="no hints, no heal and no goto")
    @argument("--real-time", action="store_true", help="keep quiet periods of several minutes between the pages")
    @line_magic
    def shift(self, line: str) -> None:
        """Begin a shift on call, or return to it. This cell is the pager; you work in a terminal."""
        from labhelpers.course.oncall import commands, report, schedule, state

        args = parse(self.shift, line)
        chapters, lab = schedule.chapters_in(args.chapters) if args.chapters else None, self.session.lab()
        if not commands.has_news(lab.paths):
            commands.begin(lab, args.minutes, args.seed, chapters, exam=args.exam, real_time=args.real_time)
        try:
            if commands.listen(lab.paths, print):
                _show_page(report.page_of(lab.paths, state.read(lab.paths)))
        except KeyboardInterrupt:
            print(exam.reminder())


def _show_page(path: Path) -> None:
    page = path.read_text(encoding="utf-8")
    display(HTML(markup('<div><iframe srcdoc="{}" style="width:100%;height:48em;border:0"></iframe></div>', page)))
