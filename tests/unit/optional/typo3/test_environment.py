"""Environment variables in configuration files."""

from pathlib import Path

import pytest

from redis_ha.errors import RedisHaError
from redis_ha.optional.typo3.check import variables as site_variables
from redis_ha.optional.typo3.check.variables import Container

EXPECTED = {"REDIS_HOST": "cache.example", "REDIS_PASSWORD": "a$b #c"}
PASSWORD = "'a$b #c'"
FILES = {
    ".env": f"# the site\nREDIS_HOST=cache.example # a comment\nexport REDIS_PASSWORD={PASSWORD}\n",
    "pool.conf": f"[www]\nenv[REDIS_HOST] = cache.example\nenv[REDIS_PASSWORD] = {PASSWORD}\n",
    "apache.conf": f"SetEnv REDIS_HOST cache.example\nSetEnv REDIS_PASSWORD {PASSWORD}\n",
    "nginx.conf": f"""
fastcgi_param REDIS_HOST cache.example;
fastcgi_param REDIS_PASSWORD {PASSWORD};
""",
    "compose.yml": """
services:
  db: {image: mariadb}
  web: {environment: ["REDIS_HOST=cache.example", "REDIS_PASSWORD=a$b #c"]}
""",
    "compose.yaml": f"""
services:
  web:
    environment: {{REDIS_HOST: cache.example, REDIS_PASSWORD: {PASSWORD}}}
""",
    "values.YAML": f"""
extraEnvVars:
  - {{name: REDIS_HOST, value: cache.example}}
  - {{name: REDIS_PASSWORD, value: {PASSWORD}}}
""",
    "flat.yaml": f"REDIS_HOST: cache.example\nREDIS_PASSWORD: {PASSWORD}\n",
    "variables.json": '{"REDIS_HOST": "cache.example", "REDIS_PASSWORD": "a$b #c"}',
    "secret.yaml": """
kind: Secret
data: {REDIS_HOST: Y2FjaGUuZXhhbXBsZQ==, REDIS_PASSWORD: YSRiICNj}
""",
    "Dockerfile": f"FROM php\nENV REDIS_HOST=cache.example REDIS_PASSWORD={PASSWORD}\n",
    "site.service": f'Environment=REDIS_HOST=cache.example "REDIS_PASSWORD={PASSWORD[1:-1]}"\n',
    "deployment.yaml": f"""
spec:
  containers:
    - env: [{{name: REDIS_HOST, value: cache.example}}, {{name: REDIS_PASSWORD, value: {PASSWORD}}}]
""",
}


@pytest.mark.parametrize("name", FILES)
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_variables_are_read(name: str, encoding: str, tmp_path: Path) -> None:
    path = tmp_path / name
    path.write_text(FILES[name].replace("\n", "\r\n"), encoding=encoding, newline="")
    assert site_variables.read_variables(path) == EXPECTED


def test_references_are_replaced_from_the_env_file(tmp_path: Path) -> None:
    (tmp_path / ".env").write_text("PASSWORD=of-the-site\n")
    path = tmp_path / "compose.yaml"
    path.write_text("a: {environment: {A: '${PASSWORD}', B: '${NOSUCH:-other}', C: 1, D: true}}")
    assert site_variables.read_variables(path) == {
        "A": "of-the-site",
        "B": "other",
        "C": "1",
        "D": "true",
    }


def test_value_from_elsewhere_is_unknown(tmp_path: Path) -> None:
    path = tmp_path / "deployment.yaml"
    path.write_text("""
env:
  - {name: REDIS_HOST, value: redis}
  - {name: REDIS_PASSWORD, valueFrom: {secretKeyRef: {name: redis, key: password}}}
  - {name: REDIS_PORT, value: "${PORT_OF_REDIS}"}
""")
    unknown = {"REDIS_PASSWORD": None, "REDIS_PORT": None}
    assert site_variables.read_variables(path) == {"REDIS_HOST": "redis"} | unknown


def test_file_without_variables_is_an_error(tmp_path: Path) -> None:
    path = tmp_path / "notes.txt"
    path.write_text("no variables\n")
    with pytest.raises(RedisHaError, match=r"notes\.txt: contains no variables"):
        site_variables.read_variables(path)
    with pytest.raises(RedisHaError, match="No such file"):
        site_variables.read_variables(tmp_path / "nosuch")
    broken = tmp_path / "broken.yaml"
    broken.write_text("a: [")
    with pytest.raises(RedisHaError, match="not valid YAML"):
        site_variables.read_variables(broken)


def test_container_address_is_read() -> None:
    assert site_variables.read_container("docker://web") == Container("web")
    assert site_variables.read_container("docker://shop-web-1/srv/www") == Container(
        "shop-web-1", "/srv/www"
    )
    for address in ("docker://", "docker:///srv", "docker://-it/srv", "docker://a b"):
        with pytest.raises(RedisHaError, match=r"not an address such as docker://CONTAINER"):
            site_variables.read_container(address)
