"""A user of the TYPO3 site, who loads pages and logs in over HTTP."""

import html
import re
import urllib.error
import urllib.parse
import urllib.request
from http.cookiejar import CookieJar

TIMEOUT_S = 20
FORM = re.compile(r"<form.*?</form>", re.DOTALL)
HIDDEN = re.compile(r'<input type="hidden" name="([^"]*)" value="([^"]*)"')
ACTION = re.compile(r'action="([^"]*)"')
VISITOR = re.compile(r'<p id="visitor" data-user="(\w*)"(?: data-counter="(\d+)")?')


class Typo3User:
    """A user with cookies.

    Args:
        base: the URL of the site, with a slash at the end.
    """

    def __init__(self, base: str) -> None:
        self.base = base
        self._opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor(CookieJar())
        )

    def request(self, path: str, fields: dict[str, str] | None = None) -> tuple[int, str]:
        """Return the status and the body of a page."""
        data = urllib.parse.urlencode(fields).encode() if fields else None
        url = urllib.parse.urljoin(self.base, path)
        try:
            with self._opener.open(url, data, timeout=TIMEOUT_S) as response:
                return response.status, response.read().decode()
        except urllib.error.HTTPError as error:
            with error:
                return error.code, error.read().decode()

    def load(self, path: str) -> str:
        """Return the body of a page; its status must be 200."""
        status, body = self.request(path)
        assert status == 200, (path, status)
        return body

    def log_in(self, name: str, password: str) -> tuple[str, int]:
        """Log in with the form of the members' page; return the user and the counter afterwards."""
        form = FORM.search(self.load("members"))
        assert form
        action = ACTION.search(form[0])
        assert action
        hidden = {
            html.unescape(key): html.unescape(value) for key, value in HIDDEN.findall(form[0])
        }
        fields = {**hidden, "user": name, "pass": password}
        status, body = self.request(html.unescape(action[1]), fields)
        assert status == 200, status
        return visitor_of(body)

    def session(self) -> tuple[str, int]:
        """Return the user and the counter that the members' page shows."""
        return visitor_of(self.load("members"))


def visitor_of(body: str) -> tuple[str, int]:
    """Return the user of a page, "" if nobody is logged in, and the counter."""
    visitor = VISITOR.search(body)
    assert visitor, body
    return visitor[1], int(visitor[2] or 0)
