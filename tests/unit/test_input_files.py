"""Files as people save them, and the limits of each kind."""

import gzip
import json
import os
import ssl
import subprocess
from types import SimpleNamespace

import pytest
from cryptography.hazmat.primitives import serialization

from redis_ha import archive, input_files, inventory
from redis_ha.errors import InventoryError, RedisHaError
from redis_ha.input_files import FileKind, TooLarge, Unreadable, read_pem, read_text
from redis_ha.nodes.own_certificates import read_own, strict_warning
from redis_ha.report.load import read_drills
from redis_ha.text import KIB
from tests import drills

SAVED = {
    "UTF-8": str.encode,
    "a byte-order mark": lambda text: text.encode("utf-8-sig"),
    "Windows": lambda text: text.replace("\n", "\r\n").encode(),
    "PowerShell": lambda text: text.replace("\n", "\r\n").encode("utf-16"),
    "UTF-16 without a mark": lambda text: text.encode("utf-16-le"),
    "big-endian with a mark": lambda text: f"\ufeff{text}".encode("utf-16-be"),
    "big-endian": lambda text: text.encode("utf-16-be"),
}
SMALL = FileKind("a note", KIB)


@pytest.mark.parametrize("save", SAVED.values(), ids=SAVED)
def test_text_is_the_same_in_each_encoding(tmp_path, save):
    (tmp_path / "a").write_bytes(save("Schloß\nzwei\n"))
    assert read_text(tmp_path / "a", SMALL) == "Schloß\nzwei\n"


def test_limit_counts_for_pipes_and_after_decompression(tmp_path, monkeypatch):
    monkeypatch.setattr(input_files, "HISTORY", SMALL)
    (tmp_path / "a.gz").write_bytes(gzip.compress(bytes(SMALL.limit)))
    assert len(archive.read_packed(tmp_path / "a.gz")) == SMALL.limit
    (tmp_path / "a.gz").write_bytes(gzip.compress(bytes(SMALL.limit + 1)))
    (tmp_path / "endless").symlink_to("/dev/zero")
    for name in ("a.gz", "endless"):
        with pytest.raises(TooLarge, match=f"{name}: too large: a note must not exceed 1kb$"):
            archive.read_packed(tmp_path / name)


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    """A CA without key usage, and the certificate of a node; both as OpenSSL makes them."""
    folder = tmp_path_factory.mktemp("made")
    new = "openssl req -x509 -config /dev/null -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256"
    authority = f"{new} -subj /CN=ca -addext basicConstraints=critical,CA:TRUE"
    node = f"{new} -subj /CN=one -addext subjectAltName=IP:192.0.2.11"
    (folder / "strict").mkdir()
    for place, usage in (
        (folder, ""),
        (folder / "strict", "-addext keyUsage=critical,keyCertSign"),
    ):
        for command in (
            f"{authority} {usage} -keyout ca.key -out ca.crt",
            f"{node} -CA ca.crt -CAkey ca.key -keyout one.key -out one.crt",
        ):
            subprocess.run(command.split(), cwd=place, check=True, capture_output=True)
    return folder


NODES = [SimpleNamespace(name="one", address="192.0.2.11")]


def as_der(text):
    if "CERTIFICATE" in text:
        return ssl.PEM_cert_to_DER_cert(text)
    key = serialization.load_pem_private_key(text.encode(), None)
    form = serialization.PrivateFormat.PKCS8
    return key.private_bytes(serialization.Encoding.DER, form, serialization.NoEncryption())


FORMS = SAVED | {
    "a comment": lambda text: f"# für Müller\n{text}".encode(),
    "a comment in Latin-1": lambda text: f"# für Müller\n{text}".encode("latin-1"),
    "indented": lambda text: "".join(f"  {line} \n" for line in text.splitlines()).encode(),
    "no last line end": lambda text: text.strip().encode(),
    "DER": as_der,
}


@pytest.mark.parametrize("save", FORMS.values(), ids=FORMS)
def test_certificates_and_keys_are_the_same_in_each_form(made, tmp_path, save):
    texts = [(made / name).read_text() for name in ("ca.crt", "one.crt", "one.key")]
    for name, text in zip(("ca.crt", "one.crt", "one.key"), texts, strict=True):
        (tmp_path / name).write_bytes(save(text))
    assert read_own(tmp_path, NODES) == (texts[0], {"one": texts[1] + texts[2]})


@pytest.mark.parametrize("content", [b"", b"text", b"0\x82\xff", b"-----BEGIN CERTIFICATE-----\n"])
def test_other_content_is_no_certificate(tmp_path, content):
    (tmp_path / "ca.crt").write_bytes(content)
    with pytest.raises(Unreadable, match=r"ca\.crt: no certificate or key in PEM or DER form"):
        read_pem(tmp_path / "ca.crt")


def test_ca_without_key_usage_gets_a_warning(made):
    assert "reject them: CA cert does not include key usage" in strict_warning(made, NODES)
    assert strict_warning(made / "strict", NODES) is None


def load(folder, text):
    (folder / "shop.toml").write_text(text)
    with pytest.raises(InventoryError) as caught:
        inventory.load(str(folder / "shop.toml"))
    return str(caught.value)


def test_inventory_has_limits(tmp_path):
    directives = "".join(f"a{number} = 1\n" for number in range(6000))
    assert load(tmp_path, f"[redis.directives]\n{directives}").endswith("at most 5000 values")
    assert load(tmp_path, "[[nodes]]\n" * 10_000).endswith("at most 500 nodes")
    for number in range(1, 40):
        (tmp_path / f"{number}.toml").write_text(f'extends = "{number + 1}.toml"')
    assert load(tmp_path, 'extends = "1.toml"').endswith("32 inventories can extend each other")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (f"{'a.' * 2000}a = 1", "at most 64 levels of tables and lists"),
        (f"{'a . ' * 20_000}a = 1", "at most 64 levels of tables and lists"),
        ("[" + '"a".' * 20_000 + "a]", "at most 64 levels of tables and lists"),
        (f"a = {('{' + 'a.' * 50 + 'a = ') * 50}1{'}' * 50}", "64 levels of tables and lists"),
        (f"a = {'[' * 5000}", "at most 64 levels of tables and lists"),
        (f"[redis]\nport = 0x{'f' * 5000}", "redis.port: a number has at most 64 bits"),
    ],
    ids=["dots", "more dots", "header", "tables", "lists", "number"],
)
def test_inventory_has_limits_on_depth_and_numbers(tmp_path, text, message):
    assert load(tmp_path, text).endswith(message)


def test_loop_of_links_is_no_inventory(tmp_path):
    (tmp_path / "loop.toml").symlink_to("loop.toml")
    assert load(tmp_path, 'extends = "loop.toml"').endswith("Too many levels of symbolic links")


@pytest.mark.parametrize(
    ("value", "count", "message"),
    [
        ("[]", 300_000, "too large: a JSON file must not exceed 2,000,000 values"),
        ("1", 2_000_000, "too large: a JSON file must not exceed 2,000,000 values"),
        ("1", 200_000, r"damaged: 200,\d+ values are invalid"),
    ],
)
def test_record_has_a_limit_on_its_values(tmp_path, value, count, message):
    (tmp_path / "a.json").write_text(f'{{"fault": "kill", "rounds": [{f"{value}," * count}1]}}')
    with pytest.raises(RedisHaError, match=message):
        read_drills(tmp_path)


def test_password_with_a_space_at_its_end_is_refused(tmp_path):
    (path := tmp_path / "passwords").touch(0o600)
    path.write_text("two words\r\nsecond \n")
    assert input_files.read_passwords(path, 1) == ["two words"]
    with pytest.raises(Unreadable, match="line 2 begins or ends with a space; remove it"):
        input_files.read_passwords(path, 2)


def test_list_of_errors_ends_after_ten(tmp_path):
    keys = "".join(f"{'k' * 500}{number} = 1\n" for number in range(25))
    message = load(tmp_path, f'extends = "default"\n[backup]\n{keys}')
    assert (message.count("unknown key"), message.endswith(": and 15 more")) == (10, True)
    assert "k" * 100 not in message


def test_control_characters_of_a_record_are_escaped(tmp_path):
    (tmp_path / "a.json").write_text(json.dumps(drills.old_record() | {"inventory": "\x1b[2J"}))
    assert read_drills(tmp_path)[0].inventory == r"\x1b[2J"


def test_large_file_beside_records_counts_only_if_it_is_one(tmp_path):
    for name, text in (("a.json", json.dumps(drills.old_record())), ("foreign.json", "[")):
        (tmp_path / name).write_text(text)
    os.truncate(tmp_path / "foreign.json", 2 << 30)
    assert len(read_drills(tmp_path)) == 1
    os.truncate(tmp_path / "a.json", 2 << 30)
    with pytest.raises(RedisHaError, match=r"a\.json: too large: a record must not exceed"):
        read_drills(tmp_path)
