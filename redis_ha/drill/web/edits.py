"""The edits of a TYPO3 site in a drill: their names in the history, and the pages afterwards."""

from dataclasses import dataclass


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
        """Say whether the page shows another edit than the database has."""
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
