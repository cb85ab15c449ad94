"""What web clients leave in a drill's history and evidence: kinds, errors and edited pages.

The clients are in `optional`. These are stored formats, from which the verdict is computed.
"""

from dataclasses import dataclass

from redis_ha.drill.history import SITE_PAGE

SESSION, LOCK = "php-session", "php-lock"
PAGE, VISITOR, EDITOR = "typo3-page", "typo3-visitor", "typo3-editor"
OF_PAGE = (SESSION, LOCK)
"""Kinds of client that need a web node without a TYPO3 site."""
VISIT_KINDS = (*OF_PAGE, PAGE, VISITOR, EDITOR)
"""Kinds of client that need a web node."""
NOW, BACKEND = "typo3-now", "typo3-backend"
"""Further kinds in the history of a TYPO3 site: with `typo3-page` the page with an uncached part,
with `typo3-editor` the backend pages that save nothing."""
OF_SITE = (PAGE, NOW, VISITOR, BACKEND, EDITOR)
ALL_KINDS = (*OF_PAGE, *OF_SITE, SITE_PAGE)
"""All kinds of web clients in histories."""
LOGGED_OUT = "logged out"
"""The error of a page whose visitor lost the session and got a new one."""
WENT_BACK = "counter went back"
"""The error of a page with an older session than on an earlier page."""
OLD_TEXT = "old text"
"""The error of a page with an older text than one that was saved before the request."""


@dataclass(frozen=True)
class EditedPage:
    """A page that drills edit. Each edit writes its name in the drill's history as the text."""

    record: str | None
    """The edit in the database; null for another text."""
    page: str | None
    """The edit on the page; null for another text."""
    served: bool = True
    """Whether the page was served."""

    @property
    def is_stale(self) -> bool:
        """Return True if the page and the database have different edits."""
        return self.served and self.page != self.record


def edited_path(edit: str) -> str:
    """Return the path of the page that an edit has changed."""
    return f"/story-{page_and_number(edit)[0]}"


def edit_number(edit: str | None) -> int:
    """Return the number of an edit, which grows with time; 0 for None."""
    return page_and_number(edit)[1] if edit else 0


def page_and_number(edit: str) -> tuple[int, int]:
    """Return the number of the page that an edit has changed, and its own number."""
    page, _, number = edit.rpartition(":")[2].partition(".")
    return int(page), int(number)
