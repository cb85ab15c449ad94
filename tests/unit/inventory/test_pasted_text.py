"""Mistakes that come with text from a web page."""

import pytest

from redis_ha import inventory
from redis_ha.errors import InventoryError


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ('[hosts]\nuser = "ops\u00a0"', r"not `ops\xa0`"),
        ('[hosts]\nuser = "ops "', "not `ops `"),
        ("[redis]\n[redis]", "Cannot declare ('redis',) twice (at line 2"),
        ("[redis]\nport = 1\nport = 2", "Cannot overwrite a value (at line 3"),
    ],
)
def test_error_shows_the_mistake(text, message, tmp_path):
    path = tmp_path / "x.toml"
    path.write_text(text)
    with pytest.raises(InventoryError) as error:
        inventory.load(str(path))
    assert message in str(error.value)
