"""The text of a notification, and the formats that webhooks and mail servers expect."""

import json
import socket
from collections.abc import Sequence
from dataclasses import dataclass
from email import policy
from email.message import EmailMessage
from email.utils import formatdate, make_msgid
from typing import Self

from redis_ha.text import printable

SEVERITIES = CRITICAL, WARNING, INFO = "critical", "warning", "info"
LONGEST_SUBJECT, LONGEST_LINE, LONGEST_BODY = 140, 500, 1300
"""Some chats refuse more than 2,000 characters, and such a message would block all later ones."""


def format_line(severity: str, label: str, text: object) -> str:
    """Return a line such as `[warning] PROBLEM: redis3 is down`."""
    return f"[{severity}] {label}: {text}"


def cut(text: str, length: int = LONGEST_LINE) -> str:
    """Return one line. A long one loses its middle, because the fix comes last."""
    line, half = printable(text), length // 2 - 3
    return line if len(line) <= length else f"{line[:half]} ... {line[-half:]}"


@dataclass(frozen=True)
class Message:
    """Lines in the order of their time, under the subject of the worst one."""

    subject: str
    body: str

    @classmethod
    def of(cls, name: str, lines: Sequence[str], state: str) -> Self:
        """Return the message about a set, which ends with its present state."""
        ranked = (line for level in SEVERITIES for line in lines if line.startswith(f"[{level}]"))
        statement, _, _ = next(ranked, lines[0]).partition("; ")
        prefix = f"[redis-ha {name}] "
        body = "\n".join([*lines, cut(state)])
        return cls(cut(prefix + statement, LONGEST_SUBJECT), prefix + body)

    def variables(self) -> dict[str, str]:
        """Return the environment variables for the command. A shell cannot encode these well."""
        return {"NOTIFY_JSON": json.dumps(self.body), "NOTIFY_MAIL": self._as_mail()}

    def _as_mail(self) -> str:
        mail = EmailMessage(policy.default.clone(cte_type="7bit"))
        mail["Date"] = formatdate(localtime=True)
        mail["Message-ID"] = make_msgid(domain=socket.gethostname())  # the default waits for DNS
        mail["Subject"] = self.subject
        mail.set_content(self.body)
        return mail.as_string()
