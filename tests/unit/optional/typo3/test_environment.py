"""Environment variables in configuration files."""

import os
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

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


AS_WRITTEN = {
    "Dockerfile": (
        "FROM php\nENV A=1 \\\n    # the password\n    B='x y' \\\n\tC=3\n"
        "env D it's a=b\nENV E=it's",
        {"A": "1", "B": "x y", "C": "3", "D": "it's a=b", "E": "it's"},
    ),
    "site.service": (
        '; Environment=Z=0\nEnvironment = "A=x y" \\\n  B=2\nEnvironmentFile=-more.env\n',
        {"A": "x y", "B": "2", "MORE": "included"},
    ),
    "www.conf": (
        ";env[Z] = 0\nenv[A] = x ; the host\nenv['B']=\"y;z\"\nenv[C] = $C\nenv[D] =\n",
        {"A": "x", "B": "y;z", "C": None, "D": ""},
    ),
    "nginx.conf": (
        'location / { fastcgi_param A x; fastcgi_param "B" "y;z"; } # fastcgi\n'
        "fastcgi_param\tC  6379; # the port\nfastcgi_param D $secret if_not_empty;\n",
        {"A": "x", "B": "y;z", "C": "6379", "D": None},
    ),
    ".htaccess": ('setenv A x\n\tSetEnv "B" \\\n "y z"\n', {"A": "x", "B": "y z"}),
    ".env": (
        'A= # none\nB=\'${A}$$\'\nKEY="one\nZ=two"\nC="a\\b\\""\nD=#x\nE=${D}/1\nF=${E}\nG=pa$$',
        {"A": "", "B": "${A}$$", "KEY": "one\nZ=two", "C": 'a\\b"', "D": "#x"}
        | {"E": "#x/1", "F": "#x/1", "G": "pa$$"},
    ),
    "env.sh": ("export A=1 B='x y'\ndeclare -x C=\"3\"\n", {"A": "1", "B": "x y", "C": "3"}),
    "compose.yml.dist": (
        "x-base: &base {A: 0123, B: 2024-13-45, C: no}\nservices:\n  web:\n    ports: !reset []\n"
        "    env_file: [more.env, {path: missing.env}]\n    environment: !override\n"
        "      {<<: *base, D: pa$$word, E: '${E:?set it}', F: '${F:-}', G: =}\n",
        {"A": "0123", "B": "2024-13-45", "C": "no", "D": "pa$word", "E": None, "F": "", "G": "="}
        | {"MORE": "included"},
    ),
    ".platform.app.yaml": (
        "hooks: !include hooks.yaml\nvariables: {env: {A: x}}",
        {"A": "x"},
    ),
    "values.yaml": (
        "env: {A_A: {value: x}, B_B: '{{ .Values.b }}', C_C: {valueFrom: {}}}",
        {"A_A": "x", "B_B": None, "C_C": None},
    ),
    "tabs.json": (
        '{\n\t"env": {\n\t\t"A": 1.10,\n\t\t"B": true\n\t}\n}',
        {"A": "1.10", "B": "true"},
    ),
    "pipe": ("env:\n  - {name: A, value: x}\n", {"A": "x"}),
}


@pytest.mark.parametrize("name", AS_WRITTEN)
def test_files_are_read_as_people_write_them(name: str, tmp_path: Path) -> None:
    text, expected = AS_WRITTEN[name]
    (tmp_path / "more.env").write_text("MORE=included\n")
    (tmp_path / name).write_text(text)
    assert site_variables.read_variables(tmp_path / name) == expected


PIECES = st.sampled_from(
    [
        *("ENV ", "Environment=", "EnvironmentFile=", "export ", "env[", "]", "fastcgi_param "),
        *("env: ", "env_file: ", "data: ", "kind: Secret", "name: ", "- ", "&a ", "*a", "<<: "),
        *("!x ", "!!binary ", "!!set ", "A_B", "${", "{{", *"=\"'\\\n\0\t #;:,[]{}$?"),
    ]
)


@given(st.lists(PIECES, max_size=12).map("".join), st.sampled_from(["a.conf", "a.yaml"]))
@example("env: &a {x: *a}", "a.yaml")
@example("[" * 5000, "a.yaml")
@settings(deadline=None, derandomize=True)
def test_any_text_gives_variables_or_one_line(text: str, name: str) -> None:
    with TemporaryDirectory() as folder:
        (path := Path(folder, name)).write_text(text)
        try:
            result = bool(site_variables.read_variables(path))
        except RedisHaError as error:
            result = str(error).startswith(f"--env {path}: ") and "\n" not in str(error)
    assert result


def test_template_of_helm_gets_a_way_on(tmp_path: Path) -> None:
    (path := tmp_path / "deployment.yaml").write_text("env:\n  {{- toYaml .Values.env }}\n")
    with pytest.raises(RedisHaError, match=r"in line 2; .* `helm template`"):
        site_variables.read_variables(path)


def test_damaged_ddev_project_is_named(tmp_path: Path) -> None:
    (path := tmp_path / site_variables.DDEV).parent.mkdir()
    path.write_text("name: [")
    with pytest.raises(RedisHaError, match=r"config\.yaml: not valid YAML"):
        site_variables.ddev_container(tmp_path)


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


def test_an_included_file_that_only_root_may_read_is_left_out(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    secrets, unit = tmp_path / "secrets", tmp_path / "site.service"
    secrets.write_text("B=2\n")
    unit.write_text(f"[Service]\nEnvironment=A=1\nEnvironmentFile={secrets}\n")
    assert site_variables.read_variables(unit) == {"A": "1", "B": "2"}
    monkeypatch.setattr(os, "access", lambda path, _: path != secrets)  # tests may run as root
    assert site_variables.read_variables(unit) == {"A": "1"}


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
