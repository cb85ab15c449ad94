"""The handler creates session IDs as PHP does. PHP 8.6 warns about a handler that cannot."""

import subprocess

import pytest

from redis_ha.templates import PROJECT

COUNT = 200


def created_ids(call: str, length: int, bits: int) -> set[str]:
    code = f"require 'php/autoload.php'; foreach (range(1, {COUNT}) as $_) echo {call}, ' ';"
    options = (f"-dsession.sid_length={length}", f"-dsession.sid_bits_per_character={bits}")
    command = ("php", "-ddisplay_errors=stderr", *options, "-r", code)
    return set(subprocess.check_output(command, cwd=PROJECT, text=True).split())


@pytest.mark.parametrize(("length", "bits"), [(32, 4), (26, 5), (48, 6)])
def test_ids_have_the_length_and_the_characters_of_php(length: int, bits: int) -> None:
    ours = created_ids(r"(new RedisHa\Session\Handler())->create_sid()", length, bits)
    assert [len(session_id) for session_id in ours] == [length] * COUNT
    assert set("".join(ours)) == set("".join(created_ids("session_create_id()", length, bits)))
