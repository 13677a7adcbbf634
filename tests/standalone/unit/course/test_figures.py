"""A figure has one template, and travels inside each notebook, page and slide that shows it."""

from __future__ import annotations

from base64 import b64decode
from pathlib import Path

import nbformat
import pytest
from bs4 import BeautifulSoup

from labhelpers.common.i18n import Language
from labhelpers.course.authoring.catalogue import notebooks_directory
from labhelpers.course.authoring.errors import SourceError
from labhelpers.course.authoring.figures import require_figures
from labhelpers.course.authoring.generator import notebook_json
from labhelpers.course.authoring.source import Chapter, parse_chapter
from labhelpers.lab.edition import NEXT_EDITION
from labhelpers.trainer.book.pages import standalone_page
from labhelpers.trainer.selection import Translation
from labhelpers.trainer.slides.deck import slides_of

TEMPLATE = """{% call figure(60, t('A "key"', "Une
    clé")) %}
  {{ box(320, 30, 200, 30, t("key <%s>", "clé <%s>") % instance) }}
{% endcall %}
"""
SOURCE = "---\ntitle: {en: Key, fr: Clé}\n---\n" + "".join(
    f'+++ {{"lang": "{language}"{options}}}\n## Title\n\n![](figures/key.svg)\n\n'
    for options in (', "slide": "text"', "")
    for language in ("en", "fr")
)


def chapter_with(template: str, directory: Path, name: str = "key") -> Chapter:
    (directory / "figures").mkdir()
    (directory / "figures/shapes.j2").symlink_to(notebooks_directory() / "src/figures/shapes.j2")
    (directory / f"figures/{name}.svg.j2").write_text(template, encoding="utf-8")
    return parse_chapter(directory / "05_key.md", SOURCE, NEXT_EDITION)


def picture_in(html: str) -> tuple[str, str]:
    """Return the alternative text and the SVG of the only figure."""
    [image] = BeautifulSoup(html, "html.parser").select(".workshop-figure img")
    return str(image["alt"]), b64decode(str(image["src"]).removeprefix("data:image/svg+xml;base64,")).decode()


@pytest.mark.parametrize("for_batch", [False, True])
@pytest.mark.parametrize(("language", "description", "word"), [("en", 'A "key"', "key"), ("fr", "Une clé", "clé")])
def test_notebook_embeds_the_figure_in_its_language_and_edition(
    tmp_path: Path, language: Language, description: str, word: str, for_batch: bool
) -> None:
    chapter = chapter_with(TEMPLATE, tmp_path)
    notebook = nbformat.reads(notebook_json(chapter, language, [chapter], for_batch=for_batch), as_version=4)
    alternative_text, svg = picture_in(notebook.cells[0].source)
    assert alternative_text == description
    assert f">{word} &lt;18-main&gt;</text>" in svg


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_saved_page_and_slide_have_the_picture_of_the_notebook(tmp_path: Path) -> None:
    chapter = chapter_with(TEMPLATE, tmp_path)
    notebook = nbformat.reads(notebook_json(chapter, "fr", [chapter]), as_version=4)
    [slide] = slides_of(Translation(chapter, "fr", notebook, "executed"))
    picture = picture_in(notebook.cells[0].source)
    assert picture_in(standalone_page(notebook, "05_key")) == picture
    assert picture_in(slide.text) == picture
    assert "<img" not in slide.notes


def test_unknown_figure_is_reported_at_its_cell(tmp_path: Path) -> None:
    chapter = chapter_with(TEMPLATE, tmp_path, name="keys")
    with pytest.raises(SourceError, match=r"05_key\.md:15: there is no figure 'key.svg'.*keys"):
        notebook_json(chapter, "en", [chapter])


@pytest.mark.parametrize(
    ("correct", "wrong", "message"),
    [
        ("box(", "bocks(", "3: 'bocks' is undefined"),
        (', "clé <%s>"', "", "3: .*missing .* 'french'"),
        ("instance)", "instance", "3: unexpected"),
        ("{% endcall", "<g>{% endcall", "1: mismatched tag"),
    ],
)
def test_error_in_a_template_names_the_template(tmp_path: Path, correct: str, wrong: str, message: str) -> None:
    chapter = chapter_with(TEMPLATE.replace(correct, wrong), tmp_path)
    with pytest.raises(SourceError, match=rf"key\.svg\.j2:{message}"):
        notebook_json(chapter, "en", [chapter])


PNG = b"\x89PNG\r\n\x1a\n and the rest"
SCRIPTED_SVG = b'<svg xmlns="http://www.w3.org/2000/svg"><script>alert(1)</script></svg>'


def own_prose(directory: Path, reference: str) -> str:
    """Return the first cell of a chapter in one language that refers to a picture."""
    chapter = parse_chapter(directory / "50_own.md", f"---\ntitle: {{en: Own}}\n---\n\n![Two sites]({reference})\n")
    return str(nbformat.reads(notebook_json(chapter, "fr", [chapter]), as_version=4).cells[0].source)


@pytest.mark.parametrize(("name", "content"), [("sites.png", PNG), ("sites.svg", SCRIPTED_SVG)])
def test_own_picture_is_embedded_only_as_the_data_of_an_image(tmp_path: Path, name: str, content: bytes) -> None:
    (tmp_path / "figures").mkdir()
    (tmp_path / "figures" / name).write_bytes(content)
    page = BeautifulSoup(own_prose(tmp_path, f"figures/{name}"), "html.parser")
    [image] = page.select("img")
    assert (image["alt"], b64decode(str(image["src"]).partition(",")[2])) == ("Two sites", content)
    assert page.select("script, svg") == []


@pytest.mark.parametrize(
    ("reference", "message"),
    [
        ("private.png", "a picture is a PNG or SVG file in"),
        ("figures/../private.png", "a picture is a PNG or SVG file in"),
        ("figures/link.png", "a picture is a PNG or SVG file in"),
        ("figures/text.png", "not a valid PNG"),
    ],
)
def test_no_other_file_is_embedded(tmp_path: Path, reference: str, message: str) -> None:
    (tmp_path / "figures").mkdir()
    (tmp_path / "private.png").write_bytes(PNG)
    (tmp_path / "figures/link.png").symlink_to(tmp_path / "private.png")
    (tmp_path / "figures/text.png").write_text("a password", encoding="utf-8")
    with pytest.raises(SourceError, match=message):
        own_prose(tmp_path, reference)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::DeprecationWarning")
@pytest.mark.parametrize("cell", ["+++", '+++ {"slide": "text"}'])
@pytest.mark.parametrize(
    "picture", ["![](https://a.example/a.png)", "![a][b]\n\n[b]: http://a.example/a.png", '<IMG src="//a.example/a">']
)
def test_picture_with_a_url_is_refused_unless_it_is_code(tmp_path: Path, cell: str, picture: str) -> None:
    source = f"---\ntitle: {{en: Own}}\n---\n# Own\n\n{cell}\n\n## Picture\n\n"
    require_figures(parse_chapter(tmp_path / "50_own.md", f"{source}```html\n{picture}\n```\n"))
    with pytest.raises(SourceError, match=r"50_own\.md:\d+: a picture can't have a URL"):
        require_figures(parse_chapter(tmp_path / "50_own.md", f"{source}{picture}\n"))
