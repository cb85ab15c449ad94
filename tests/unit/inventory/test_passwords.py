"""An inventory cannot turn the passwords off."""

import pytest

from redis_ha import inventory
from redis_ha.errors import InventoryError
from tests.unit.inventory.files import NODES, written


@pytest.mark.parametrize(
    "text",
    [
        f'password = ""{NODES}',
        f'{NODES}password = ""',
        f'redis.password = ""{NODES}',
        f'access.password = ""{NODES}',
        f'sentinel.requirepass = ""{NODES}',
        f'redis.directives.requirepass = ""{NODES}',
    ],
    ids=lambda text: text.replace(NODES, " nodes "),
)
def test_empty_password_is_refused(tmp_path, text):
    with pytest.raises(
        InventoryError, match=r"(password|requirepass): (unknown key|.*a password is required)"
    ):
        inventory.load(written(tmp_path, text))
