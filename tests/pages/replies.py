"""Replies of state.php for tests of the web node's page."""

import json
import time
from typing import Any

from playwright.sync_api import Route

SENTINELS = {"all": 3, "majority": 2, "answering": 3, "agreeing": 3}


def with_master(name: str, count: int, *changes: dict[str, Any]) -> dict[str, Any]:
    """Return the reply with a master and the session's counter."""
    master = {"name": name, "address": f"10.213.0.1{name[-1]}:6379", "since": time.time() - 75}
    visitor = {"count": count, "since": time.time() - 60}
    return _reply(master=master, visitor=visitor, changes=list(changes))


def without_master(reason: str, deadline_s: float = 0, **sentinels: int) -> dict[str, Any]:
    """Return the reply without a master."""
    counts = {**SENTINELS, **sentinels}
    return _reply(master=None, reason=reason, deadline_s=deadline_s, changes=[], sentinels=counts)


def master_change(old: str, new: str, ago_s: float = 0) -> dict[str, Any]:
    """Return an entry of the list of master changes."""
    return {"at": round(time.time() - ago_s, 3), "from": old, "to": new}


def _reply(**fields: Any) -> dict[str, Any]:
    return {"now": time.time(), "web": "web1", "sentinels": SENTINELS, **fields}


def send(route: Route, reply: dict[str, Any]) -> None:
    """Answer a request of the page."""
    status = 200 if reply["master"] else 503
    route.fulfill(status=status, content_type="application/json", body=json.dumps(reply))
