"""Templates, and the files of additional roles."""

import re
from pathlib import Path

import pytest

from redis_ha import roles, templates
from redis_ha.errors import RedisHaError


@pytest.fixture
def template(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(templates, "folders", lambda: (tmp_path,))
    monkeypatch.setattr(templates, "_environment", templates._environment.__wrapped__)
    return tmp_path / "a.j2"


def test_unknown_variable_is_an_error(template: Path) -> None:
    template.write_text("port {{ prot }}\n")
    with pytest.raises(RedisHaError, match=r"^files/a\.j2:1: 'prot' is undefined"):
        templates.render("a.j2", port=1)


def test_syntax_error_names_its_line(template: Path) -> None:
    template.write_text("bind\nport {{ port }\n")
    with pytest.raises(RedisHaError, match=r"^files/a\.j2:2: unexpected"):
        templates.render("a.j2", port=1)


def test_unknown_attribute_is_an_error(template: Path) -> None:
    template.write_text("{{ path.nmae }}\n")
    with pytest.raises(RedisHaError, match="nmae"):
        templates.render("a.j2", path=Path("/etc"))


def test_blocks_leave_no_empty_lines(template: Path) -> None:
    template.write_text("a\n  {% if yes %}\nb {{ word }}\n  {% endif %}\n")
    assert templates.render("a.j2", yes=True, word="<&>") == "a\nb <&>\n"
    assert templates.render("a.j2", yes=False, word="") == "a\n"


@pytest.mark.parametrize(
    ("path", "word"),
    [
        ("/var/lib/redis", "/var/lib/redis"),
        ("/a b/ä", '"/a b/ä"'),
        ("/it's", '"/it\'s"'),
        ('/"\\', '"/\\"\\\\"'),
    ],
)
def test_path_is_one_word_in_redis_conf(path: str, word: str, template: Path) -> None:
    template.write_text("dir {{ path | word }}")
    assert templates.render("a.j2", path=Path(path)) == f"dir {word}"


def test_percent_sign_is_escaped_for_supervisord(template: Path) -> None:
    template.write_text("{{ path | supervised }}")
    assert templates.render("a.j2", path=Path("/100%d")) == "/100%%d"


BROKEN = {
    "no Python": ("ROLE = 1\ndef x(:\n", ":2: SyntaxError: invalid syntax"),
    "a module it lacks": ("\nimport no_such", ":2: ModuleNotFoundError: No module named 'no_such'"),
    "raises": ("def f():\n    raise ValueError('no\\nway')\nf()\n", ":2: ValueError: no way"),
    "an unknown field": (
        "from redis_ha.roles.role import Role\nROLE = Role(nam='a')\n",
        ":2: TypeError: Role.__init__() got an unexpected keyword argument 'nam'",
    ),
    "no role": ("role = 1\n", ': has no `ROLE = Role(name="broken", …)`'),
    "a role of another type": ("ROLE = 1\n", ': has no `ROLE = Role(name="broken", …)`'),
    "a role of another name": (
        "from redis_ha.roles.role import Role\nROLE = Role(name='a')\n",
        ': has no `ROLE = Role(name="broken", …)`',
    ),
}


@pytest.mark.parametrize(("text", "message"), BROKEN.values(), ids=BROKEN)
def test_error_in_an_additional_role_has_file_and_line(
    text: str, message: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = tmp_path / "roles" / "broken.py"
    path.parent.mkdir()
    path.write_text(text)
    monkeypatch.setenv(templates.EXTRA_ROLES, str(tmp_path))
    with pytest.raises(RedisHaError, match=f"^{re.escape(f'{path}{message}')}[^\n]*$"):
        roles.registry()


def test_error_raised_by_a_role_is_not_changed(tmp_path: Path) -> None:
    path = tmp_path / "own.py"
    path.write_text("from redis_ha import errors\nraise errors.RedisHaError('its own words')\n")
    with pytest.raises(RedisHaError, match=r"^its own words$"):
        templates.load_extra_role("redis_ha.more.own", path)
