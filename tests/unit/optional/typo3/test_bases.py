from pathlib import Path

import pytest
import yaml

from redis_ha.errors import RedisHaError
from redis_ha.optional.typo3.project.bases import localise_bases

MAIN = """\
# the main site
rootPageId: 1
base: 'https://www.acme.example/'
baseVariants:
  - base: 'https://acme.ddev.site/'
    condition: 'applicationContext == "Development"'
languages:
  - title: English
    enabled: true
    languageId: 0
    base: /
    locale: en_GB.UTF-8
  - title: Norsk
    languageId: 1
    base: 'https://no.acme.example/'
    baseVariants:
      - base: 'https://no.acme.ddev.site/'
        condition: 'applicationContext == "Development"'
    locale: no
  - title: Deutsch
    languageId: 2
    base: /de/
settings:
  key: '%env(KEY)%'
"""


def local_bases(folder: Path, sites: dict[str, str]) -> dict[str, str]:
    paths = {name: folder / "config" / "sites" / name / "config.yaml" for name in sites}
    for name, path in paths.items():
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(sites[name])
    localise_bases(folder, paths.values(), {})
    return {name: path.read_text() for name, path in paths.items()}


def bases(text: str) -> list[str]:
    site = yaml.safe_load(text)
    return [site["base"], *(language["base"] for language in site.get("languages", ()))]


def test_bases_become_paths_and_everything_else_stays(tmp_path: Path) -> None:
    text = local_bases(tmp_path, {"main": MAIN})["main"]
    assert bases(text) == ["/", "/", "/no/", "/de/"]
    assert "acme" not in text
    assert "locale: no\n" in text  # for Python this is a boolean, for TYPO3 a language
    assert "'%env(KEY)%'" in text


@pytest.mark.parametrize(
    ("second", "path"),
    [
        ("https://shop.example/", "/shop/"),
        ("https://www.acme.example/kaufen", "/kaufen/"),
        ("%env(SHOP)%", "/shop/"),
        ("/", "/shop/"),
    ],
)
def test_several_sites_share_one_host(second: str, path: str, tmp_path: Path) -> None:
    shop = f"base: '{second}'\nrootPageId: 20\n"
    texts = local_bases(tmp_path, {"shop": shop, "main": MAIN})
    assert (bases(texts["main"])[0], bases(texts["shop"])) == ("/", [path])


@pytest.mark.parametrize("text", ["base: [", "", "- 1"])
def test_a_broken_configuration_is_named(text: str, tmp_path: Path) -> None:
    with pytest.raises(RedisHaError, match=r"^config/sites/main/config\.yaml: "):
        local_bases(tmp_path, {"main": text})


FRENCH = "languages:\n  - {languageId: 3, locale: fr_FR, base: 'https://fr.acme.example/'}\n"


@pytest.mark.parametrize(
    "resource", ["../../french.yaml", "../../fr*.yaml", "../../%env(NAME)%.yaml", "../../more.yaml"]
)
def test_imported_languages_get_paths(resource: str, tmp_path: Path) -> None:
    (tmp_path / "config").mkdir()
    french = tmp_path / "config" / "french.yaml"
    french.write_text(f"{FRENCH}imports: [resource: more.yaml]")
    (tmp_path / "config" / "more.yaml").write_text("imports: [resource: french.yaml]")
    local_bases(tmp_path, {"main": f"{MAIN}imports: [resource: '{resource}']"})
    assert yaml.safe_load(french.read_text())["languages"][0]["base"] == "/fr/"


def test_an_imported_base_keeps_its_path_and_loses_its_variants(tmp_path: Path) -> None:
    shared = tmp_path / "shared.yaml"
    shared.write_text("base: https://acme.example/shop\nbaseVariants: [base: https://acme.test]")
    text = local_bases(tmp_path, {"main": "imports: [resource: ../../../shared.yaml]"})["main"]
    assert bases(text) == ["/shop/"]
    assert "acme" not in shared.read_text()


def test_broken_imports_and_files_outside_of_the_copy_stay(tmp_path: Path) -> None:
    outside, copy = tmp_path / "french.yaml", tmp_path / "copy"
    outside.write_text(FRENCH)
    copy.mkdir()
    (copy / "broken.yaml").write_text("[")
    names = (outside, "../../../../french.yaml", "../../../broken.yaml", "EXT:news/Routes.yaml", "")
    imports = yaml.safe_dump({"imports": [{"resource": str(name)} for name in names]})
    assert bases(local_bases(copy, {"main": imports})["main"]) == ["/"]
    assert (outside.read_text(), (copy / "broken.yaml").read_text()) == (FRENCH, "[")
