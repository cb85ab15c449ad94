"""Values as TOML, odd ones too."""

import json
import math
from typing import Any


def document(data: dict[str, Any]) -> str:
    """Return a document of one line per key."""
    return "".join(f"{text(key)} = {value(item)}\n" for key, item in data.items())


def value(item: Any) -> str:
    match item:
        case str():
            return text(item)
        case bool():
            return str(item).lower()
        case float():
            return str(item) if math.isfinite(item) else f"{item}"
        case list():
            return f"[{', '.join(map(value, item))}]"
        case dict():
            inner = (f"{text(key)} = {value(inner)}" for key, inner in item.items())
            return f"{{{', '.join(inner)}}}"
    return str(item)


def text(item: str) -> str:
    """Return a text in quotes. Unlike JSON, TOML needs an escape for the delete character."""
    return json.dumps(item, ensure_ascii=False).replace("\x7f", "\\u007f")
