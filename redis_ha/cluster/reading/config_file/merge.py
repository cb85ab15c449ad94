"""Merge a rendered configuration with a server's own state and an operator's lines."""

from collections.abc import Collection, Iterable, Sequence
from itertools import chain

from redis_ha.cluster.reading.config_file.compare import (
    setting_differences,
    unmanaged,
)
from redis_ha.cluster.reading.config_file.parse import (
    LEARNED,
    MONITOR,
    PARTIAL,
    TEMPLATE,
    UNKNOWN,
    USER,
    Key,
    comments,
    from_inventory,
    parse_config,
    read_line,
)


def merge_config(
    expected: str, current: str | None, initial_state: str = "", saved_lines: Sequence[str] = ()
) -> str:
    """Return the new text of a file: `current` if nothing differs, else `expected` with additions.

    Unmanaged lines are kept. The later of two lines for one setting wins, so lines above all
    rendered ones stay above, and the others go to the end.

    Args:
        initial_state: the initial state of a new Sentinel. Later its own state is carried over.
        saved_lines: unmanaged lines that the file may have lost, or never had.
    """
    before = current or ""
    if expected.startswith(PARTIAL):
        return _edit_config(expected, before, initial_state)
    old_lines = _unmanaged_lines(expected, before)
    lines = _with_lines(old_lines, saved_lines)
    is_same = (
        from_inventory(expected) == from_inventory(before)
        and comments(expected, TEMPLATE) == comments(before, TEMPLATE)
        and lines == old_lines
    )
    if current and is_same and not setting_differences(expected, current):
        return current
    masters = {*parse_config(expected)}
    state = [line for line in before.splitlines() if _is_state(line, masters)]
    if state and _has_moved(expected, before):  # the new master is still listed as a replica
        replicas = [line for line in initial_state.splitlines() if _is_replica(line)]
        state = [line for line in state if not _is_replica(line)] + replicas
    above = _config_text(line for line, is_above in lines if is_above)
    below = _config_text(line for line, is_above in lines if not is_above)
    return above + expected + (_config_text(state) or initial_state) + below


def _edit_config(expected: str, current: str, initial_state: str) -> str:
    """Return the file of an adopted server, with the differing lines replaced."""
    keys = {difference.key for difference in setting_differences(expected, current)}
    if not keys:
        return current
    lines = expected.splitlines()
    if _has_moved(expected, current):  # the new master is still listed as a replica
        replicas = list(filter(_is_replica, initial_state.splitlines()))
        lines += replicas
        keys |= parse_config(_config_text(replicas)).keys()
    new = _lines_by_key(line for line in lines if read_line(line) in keys)
    edited: list[str] = []
    for line in current.splitlines():
        edited += new.pop(key, []) if (key := read_line(line)) in keys else [line]
    return _config_text([*edited, *chain.from_iterable(new.values())])


def config_lines(expected: str, current: str, saved_lines: Sequence[str] = ()) -> tuple[str, ...]:
    """Return the unmanaged lines of a file in their order; `saved_lines` as for `merge_config`."""
    return tuple(line for line, _ in _with_lines(_unmanaged_lines(expected, current), saved_lines))


def restore_lines(before: str, after: str, included: str = "", *, but: Collection[str] = ()) -> str:
    """Return a file after a rewrite, with the lines that the server had not read yet.

    Such a line takes the place of the server's own line for the setting, or goes to the end. The
    server's values stay for its users and for the address of a monitored master.

    Two kinds of lines are removed. A rewrite copies settings of included files, and the copies
    would override those files. A server with an ACL file that it has not read yet would not start
    with users in this file.

    Args:
        included: the text of the included files.
        but: settings for which the server's value stays.
    """
    copied = parse_config(included).keys() - parse_config(before).keys()
    config = parse_config(after)
    lost = {
        diff.key
        for diff in setting_differences(before, after)
        if diff.expected is not None and diff.key[0] not in but and diff.key[:2] != MONITOR
        if not (diff.key[0] == USER and diff.key in config)
    }
    lost_lines = _lines_by_key(line for line in before.splitlines() if read_line(line) in lost)
    lines: list[str] = []
    for line in after.splitlines():
        key = read_line(line.removeprefix(UNKNOWN))
        is_user = key and key[0] == USER
        if key in copied or (is_user and ("aclfile",) in lost):
            continue
        lines += lost_lines.pop(key, []) if key in lost else [line]
    return _config_text([*lines, *chain.from_iterable(lost_lines.values())])


def _unmanaged_lines(expected: str, current: str) -> list[tuple[str, bool]]:
    """Return the unmanaged lines, each with whether it is above all rendered lines."""
    keys, is_above = unmanaged(expected, current), True
    lines = []
    for line in current.splitlines():
        if (key := read_line(line)) in keys:
            lines.append((line.strip(), is_above))
        elif key:
            is_above = False
    return lines


def _with_lines(
    lines: list[tuple[str, bool]], saved_lines: Iterable[str]
) -> list[tuple[str, bool]]:
    """Return lines in which saved lines replace others for the same settings."""
    current = _lines_by_key(line for line, _ in lines)
    lost = {key: old for key, old in _lines_by_key(saved_lines).items() if current.get(key) != old}
    return [
        *((line, is_above) for line, is_above in lines if read_line(line) not in lost),
        *((line, False) for line in chain.from_iterable(lost.values())),
    ]


def _lines_by_key(lines: Iterable[str]) -> dict[Key | None, list[str]]:
    by_key: dict[Key | None, list[str]] = {}
    for line in lines:
        by_key.setdefault(read_line(line), []).append(line)
    return by_key


def _config_text(lines: Iterable[str]) -> str:
    return "".join(f"{line}\n" for line in lines)


def _has_moved(expected: str, current: str) -> bool:
    """Return True if a monitored master has a different address in the new file."""
    new, old = parse_config(expected), parse_config(current)
    masters = [key for key in new if key[:2] == MONITOR and key in old]
    return any(new[key][0][:2] != old[key][0][:2] for key in masters)


def _is_replica(line: str) -> bool:
    return line.split()[1] in ("known-replica", "known-slave")


def _is_state(line: str, masters: set[Key]) -> bool:
    """Return True if a line is Sentinel's own state, either global or for one of these masters."""
    key = read_line(line)
    if key is None or key[:2] not in LEARNED:
        return False
    return not key[2:] or (*MONITOR, *key[2:]) in masters
