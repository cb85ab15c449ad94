"""A logged-in visitor of a project notices cut pages and a lost session."""

import json

from tests.php.servers import run_load_program

LOGGED_IN = "HTTP/1.1 200 OK\r\nX-Redis-Ha-Visitor: logged in\r\n\r\n"
LOGGED_OUT = "HTTP/1.1 200 OK\r\n\r\n"


def test_lost_session_counts_once_and_a_cut_page_is_an_error() -> None:
    responses = [
        f"{LOGGED_IN}<html></html>",
        f"{LOGGED_IN}<html>",
        f"{LOGGED_OUT}<html></html>",
        f"{LOGGED_OUT}<html></html>",
    ]
    results = json.loads(run_load_program("guest", json.dumps(responses)))
    assert [path for path, _, _ in results] == ["/", "/a", "/", "/a"]
    assert [outcome == "acknowledged" for _, outcome, _ in results] == [True, False, True, True]
    assert [error for _, _, error in results if error] == ["cut off", "logged out"]
