"""The writer of the suites, on a real master and replica."""

import pytest

from redis_ha.wait import wait_until
from tests.php.servers import redis_pair
from tests.suites.support.writer import Writer

pytestmark = pytest.mark.slow


@pytest.fixture
def pair(tmp_path):
    with redis_pair(tmp_path) as pair:
        yield pair


def test_lost_write_is_found(pair):
    with Writer(lambda: pair.master.client) as writer:
        writer.wait_for_more()
    with pair.master.client as client:
        writer.assert_nothing_lost(client)
        client.delete(writer.confirmed[0])
        with pytest.raises(AssertionError, match=r"1 of \d+ confirmed writes are lost"):
            writer.assert_nothing_lost(client)


def test_check_fails_if_no_replica_has_confirmed_a_write(pair):
    pair.replica.stop()
    with Writer(lambda: pair.master.client, wait_ms=10) as writer:
        wait_until(lambda: writer.errors, what="a write fails", timeout_s=30)
    with pair.master.client as client, pytest.raises(AssertionError, match="no write was"):
        writer.assert_nothing_lost(client)


@pytest.mark.parametrize("number", [0, -1], ids=["repeated", "without a reply"])
def test_unanswered_write_is_found(pair, number):
    with Writer(lambda: pair.master.client) as writer:
        writer.wait_for_more()
    with pair.master.client as client:
        assert writer.count_unanswered(client) == 0
        client.rpush(*client.keys("numbers:*"), number)
        assert writer.count_unanswered(client) == 1


@pytest.mark.parametrize(
    ("command", "problem"), [(("RPUSH", 0), "ran twice"), (("LPOP",), "is lost")]
)
def test_push_that_did_not_run_once_is_found(pair, command, problem):
    with Writer(lambda: pair.master.client) as writer:
        writer.wait_for_more()
    with pair.master.client as client:
        writer.assert_each_push_ran_once(client)
        client.execute_command(command[0], *client.keys("numbers:*"), *command[1:])
        with pytest.raises(AssertionError, match=problem):
            writer.assert_each_push_ran_once(client)
