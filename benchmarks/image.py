"""The container image: ``python -m benchmarks.image [--runs 3]``.

It is built first, which takes several minutes and a network; the runs need none. Each run has an empty volume: the
seconds until the lab is up, those that stopping takes, and those of the next start. Prints a Markdown table.
"""

from __future__ import annotations

import argparse
import statistics
import sys
from collections.abc import Sequence

from benchmarks.progress import say
from tests.support.course_container import IMAGE, CourseContainer
from tests.support.podman import Podman
from tests.support.system_packages import install_for


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(
        prog="benchmarks.image", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--runs", type=int, default=3, metavar="N")
    runs = parser.parse_args(arguments).runs
    times: list[tuple[float, float, float]] = []
    install_for(["tests/machine/container"])
    with Podman() as podman:
        podman("rmi", "--ignore", IMAGE)  # with its layers, which would shorten the build
        say("building the image")
        course = CourseContainer(podman)
        for number in range(runs):
            say(f"run {number + 1} of {runs}")
            times.append((course.start(), course.stop(), course.start()))
            course.remove()
        size = course.compressed_megabytes()
    first, stop, later = (statistics.median(column) for column in zip(*times, strict=True))
    print("| what | measured |\n|---|--:|")
    print(f"| build, without cached layers | {course.build_seconds:.0f} s |")
    print(f"| first start, with an empty volume and no network | {first:.0f} s |")
    print(f"| later starts | {later:.0f} s |")
    print(f"| stop | {stop:.0f} s |")
    print(f"| the image, compressed (`zstd -3`) | {size:.0f} MB |")
    return 0


if __name__ == "__main__":
    sys.exit(main())
