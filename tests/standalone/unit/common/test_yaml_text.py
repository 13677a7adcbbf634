"""A mistake in YAML is named with its line, in the chapters' checks and in `simulate`."""

from __future__ import annotations

import pytest
import yaml

from labhelpers.common.i18n import speaking
from labhelpers.common.yaml_text import load_documents
from labhelpers.course.chapters.ch04_patroni.config import read_yaml
from labhelpers.simulation.sources.documents import UnusableSourceError, parse_yaml

TAB, NO_BREAK, NO_SPACE = ("a tab", "tabulation"), ("no-break", "insécable"), ("space is missing", "manque une espace")
QUOTES = ("needs quotes", "guillemets")


@pytest.mark.parametrize(
    ("text", "line", "words"),
    [
        ("scope: shop\nrestapi:\n\tlisten: 0.0.0.0:8008\n", 3, TAB),
        ("scope:\tshop\n", 1, TAB),
        ("scope:\xa0shop\nname: db1\n", 1, NO_BREAK),
        ("name: db1\nscope\u202f: shop\n", 2, NO_BREAK),
        ("tags:\n\xa0\xa0nofailover: true\n", 2, NO_BREAK),
        ("pg_hba:\n-\xa0local all all peer\n", 2, NO_BREAK),
        ("ttl: 30\xa0# seconds\n", 1, NO_BREAK),
        ("etcd3:hosts:e1:2379,e2:2379", 1, NO_SPACE),
        ("etcd3:\n  hosts:e1:2379,e2:2379\n", 2, NO_SPACE),
        ("scope:shop\nname: db1\n", 1, NO_SPACE),
        ("scope: shop\nname:db1\n\n\nttl: 30\n", 2, NO_SPACE),
        ("dcs:\n  ttl:30  # seconds\n  loop_wait: 10\n", 2, NO_SPACE),
        ("a: 1\nwork_mem 8MB\nb: 2\n", 2, ("followed by a colon", "deux-points")),
        ("a: 1\npassword: 'hunter2\nb: 2\n", 2, ("quotation mark", "guillemet")),
        ("a: [1\nb: 2\n", 1, ("bracket", "crochet")),
        ("a: 1\npassword: *hunter2\n", 2, QUOTES),
        ("a: 1\npassword: !hunter2\n", 2, QUOTES),
        ("a: 1\npassword: @hunter2\n", 2, QUOTES),
        ("a: 1\npassword: 2026-13-01\n", 2, QUOTES),
        ("a: 1\npassword: !!bool hunter2\n", 2, QUOTES),
        ("a:\n    b: 1\n  c: 2\n", 3, ("indentation", "indentation")),
        ('a: "\\UFFFFFFFF"', 1, ("quotes", "guillemets")),
        ("a: 1\nb: \x1b\n", 2, ("control character", "caractère de contrôle")),
        ("- " * 2000, 1, ("more than 100 levels", "100 niveaux")),
    ],
    ids=lambda value: ascii(value)[:30],
)
def test_mistake_is_named_with_its_line_and_quotes_nothing(text, line, words) -> None:
    for language, word in zip(("en", "fr"), words, strict=True):
        with speaking(language):
            document, reason = read_yaml(text)
            with pytest.raises(UnusableSourceError, match=rf"^patroni\.yml:{line}\b.*{word}") as raised:
                parse_yaml(text, "patroni.yml")
        assert document is None
        assert word in reason
        assert reason.split()[1].rstrip(":") == str(line)
        assert "hunter2" not in reason + str(raised.value)


@pytest.mark.parametrize(
    "text",
    [
        "etcd3:\n  hosts:\n    e1:2379,e2:2379\n",
        "hosts:\n- e1:2379\n- e2:2379\n",
        "etcd: host:2379\n",
        "# réglage\xa0: un\tseul\nnote: Attention\xa0:\xa0deux mots\npassword: '\xa0\t'\nscript: |\n  \ta:\xa0b\n",
        '{"tags":\n{"nofailover":true}}',
        "base: &base {ttl: 30}\ndcs:\n  <<: *base\n",
    ],
)
def test_valid_text_is_read_as_patroni_reads_it(text) -> None:
    assert load_documents(text) == [yaml.safe_load(text)]
