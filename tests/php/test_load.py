"""The clients of drills send forms and cookies as browsers do."""

import json
from typing import Any

from tests.php.servers import run_load_program

PAGE = """<!doctype html><html><body>
<form action="/other"><input name="q"></form>
<form action="/save?token=1&amp;edit%5Btt%5D=2" method="post">
<input type="hidden" name="token" value="a&quot;b">
<input type="text" data-formengine-input-name="no name of its own">
<input type="checkbox" name="on" value="1" checked><input type="checkbox" name="off" value="1">
<input name="gone" value="1" disabled><input type="submit" name="button" value="Save">
<select name="chosen"><option value="1">one<option value="2" selected>two</select>
<select name="first"><option value="1">one<option value="2">two</select>
<textarea name="data[tt][2][text]">&lt;p&gt;Grüße&lt;/p&gt;</textarea>
</form></body></html>"""


def find_form(field: str) -> Any:
    return json.loads(run_load_program("form", PAGE, field))


def test_form_has_the_values_that_a_browser_sends() -> None:
    assert find_form("token") == {
        "action": "/save?token=1&edit%5Btt%5D=2",
        "values": {
            "token": 'a"b',
            "on": "1",
            "chosen": "2",
            "first": "1",
            "data[tt][2][text]": "<p>Grüße</p>",
        },
    }


def test_no_form_without_the_field() -> None:
    assert find_form("password") is None


def test_cookies_are_sent_until_a_response_deletes_them() -> None:
    responses = [
        "HTTP/1.1 200 OK\r\nSet-Cookie: one=1; path=/\r\nSet-Cookie: two=2; HttpOnly",
        "HTTP/1.1 303 See Other\r\nSet-Cookie: two=deleted; Max-Age=0\r\nset-cookie: three=3",
    ]
    lines = run_load_program("request", json.dumps(responses)).splitlines()
    assert "Cookie: one=1; three=3" in lines


def test_post_request_has_referer_and_encoded_values() -> None:
    head, _, body = run_load_program("request", "[]").partition("\n\n")
    assert head.splitlines() == [
        "POST /a?b=c HTTP/1.0",
        "Host: localhost",
        "Referer: http://localhost/typo3/",
        "Origin: http://localhost",
        "Content-Type: application/x-www-form-urlencoded",
        f"Content-Length: {len(body)}",
        "Connection: close",
    ]
    assert body == "text=%C3%A4+%26+b&field%5B1%5D=1"
