import bz2
import gzip
import lzma
from io import BytesIO
from pathlib import Path
from zipfile import ZipFile

import pytest

from redis_ha.errors import RedisHaError
from redis_ha.optional.typo3.project.dump import convert_dump

DUMP = """\
-- MySQL dump 10.13  Distrib 8.0.36, for Linux (x86_64)
SET @MYSQLDUMP_TEMP_LOG_BIN = @@SESSION.SQL_LOG_BIN;
SET @@SESSION.SQL_LOG_BIN= 0;
SET @@GLOBAL.GTID_PURGED=/*!80000 '+'*/ 'a:1-5,
b:1-7';
CREATE DATABASE /*!32312 IF NOT EXISTS*/ `live` /*!80016 DEFAULT ENCRYPTION='N' */;
USE `live`;
CREATE TABLE `pages` (
  `title` varchar(255) COLLATE utf8mb4_0900_ai_ci COMMENT 'it''s',
  `slug` varchar(255) COLLATE utf8mb4_0900_as_cs
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
INSERT INTO `pages` VALUES ('USE utf8mb4_0900_ai_ci;\\n DEFINER=`root`@`%`','\\'');
INSERT INTO `pages` VALUES
('a text;
USE `other`; COLLATE utf8mb4_0900_ai_ci','b');
/*!50003 CREATE*/ /*!50017 DEFINER=`a`@`%`*/ /*!50003 TRIGGER t AFTER INSERT ON pages */;
CREATE ALGORITHM=UNDEFINED DEFINER=live@localhost SQL SECURITY DEFINER VIEW v AS SELECT 1;
-- Dump completed on 2026-12-24
"""
CONVERTED = """\
-- MySQL dump 10.13  Distrib 8.0.36, for Linux (x86_64)
SET @MYSQLDUMP_TEMP_LOG_BIN = @@SESSION.SQL_LOG_BIN;





CREATE TABLE `pages` (
  `title` varchar(255) COLLATE utf8mb4_unicode_520_nopad_ci COMMENT 'it''s',
  `slug` varchar(255) COLLATE utf8mb4_nopad_bin
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_unicode_520_nopad_ci;
INSERT INTO `pages` VALUES ('USE utf8mb4_0900_ai_ci;\\n DEFINER=`root`@`%`','\\'');
INSERT INTO `pages` VALUES
('a text;
USE `other`; COLLATE utf8mb4_0900_ai_ci','b');
/*!50003 CREATE*/ /*!50017 */ /*!50003 TRIGGER t AFTER INSERT ON pages */;
CREATE ALGORITHM=UNDEFINED  SQL SECURITY DEFINER VIEW v AS SELECT 1;
-- Dump completed on 2026-12-24
"""
SMALL = b"CREATE TABLE pages (uid int);\n"


def converted(folder: Path, content: bytes) -> tuple[bytes, tuple[str, ...]]:
    path, target = folder / "dump.sql", BytesIO()
    path.write_bytes(content)
    collations = convert_dump(path, target)
    return target.getvalue(), collations


def test_dump_of_mysql_8_loads_anywhere_and_its_rows_stay(tmp_path: Path) -> None:
    text, collations = converted(tmp_path, DUMP.encode())
    assert text.decode() == CONVERTED
    assert collations == ("utf8mb4_0900_ai_ci", "utf8mb4_0900_as_cs")


@pytest.mark.parametrize(
    "statement",
    [
        "CREATE TABLE t (\n id int /* editor's id */\n);",
        "CREATE TABLE t (\n id int /* the\nUSE of the editor's;\n! id */\n);",
        "CREATE TABLE t (\n id int, -- editor's id\n pid int # page's \"id\n);",
        "CREATE TABLE t (`editor's id\\` int);",
        'CREATE TABLE t (id int COMMENT "editor\'s \\" id");',
        "CREATE TABLE t (id int COMMENT 'three;\nUSE lines\n-- /* of text');",
        "CREATE TABLE t (id int DEFAULT (1--1)); -- editor's",
        "/* the editor's\nrows */",
        "INSERT INTO t VALUES (\"it's\", '\\\\', 'a\\\nb'); /* it's */",
    ],
)
def test_quotes_and_comments_hide_no_later_statement(statement: str, tmp_path: Path) -> None:
    kept = SMALL + f"{statement}\nINSERT INTO pages VALUES ('utf8mb4_0900_ai_ci');\n".encode()
    assert converted(tmp_path, kept + b"USE live;\n") == (kept + b"\n", ())


def zipped(content: bytes, *others: str) -> bytes:
    with ZipFile(buffer := BytesIO(), "w") as archive:
        for name in ("dump.sql", *others):
            archive.writestr(name, content)
    return buffer.getvalue()


FORMS = {
    "plain": SMALL,
    "with a byte-order mark": b"\xef\xbb\xbf" + SMALL,
    "gzip": gzip.compress(SMALL),
    "xz": lzma.compress(SMALL),
    "bzip2": bz2.compress(SMALL),
    "zip": zipped(SMALL),
    "zip of macOS": zipped(SMALL, "__MACOSX/._dump.sql"),
    "with the warning of mysqldump": b"mysqldump: [Warning] Using a password on the command line\n"
    + SMALL,
    "with an apostrophe in a warning": b"mysqldump: Couldn't read keys\n" + SMALL,
    "with a comment after USE": b"USE live; -- the site\n" + SMALL,
    "without a semicolon after USE": b"USE `live`\n" + SMALL,
    "of MariaDB": b"/*M!999999\\- enable the sandbox mode */ \n" + SMALL,
}


@pytest.mark.parametrize("content", FORMS.values(), ids=FORMS)
def test_every_form_of_a_dump_is_read(content: bytes, tmp_path: Path) -> None:
    text, collations = converted(tmp_path, content)
    assert (text.strip(), collations) == (SMALL.strip(), ())


REFUSED = {
    "PostgreSQL": (b"--\n-- PostgreSQL database dump\n--\n", "expected a MySQL"),
    "PostgreSQL, binary": (b"PGDMP\x01\x0e", "expected a MySQL"),
    "SQLite": (b"SQLite format 3\0", "expected a MySQL"),
    "UTF-16": ("CREATE TABLE pages".encode("utf-16"), "expected a MySQL"),
    "tar archive": (
        gzip.compress(b"dump.sql".ljust(257, b"\0") + b"ustar" + SMALL),
        "expected a MySQL",
    ),
    "truncated": (b"-- MySQL dump 10\n" + SMALL, "incomplete"),
    "truncated gzip": (gzip.compress(SMALL * 9)[:-9], "damaged"),
    "several databases": (b"USE `a`;\nUSE `b`;\n" + SMALL, "several databases (a, b)"),
    "unclosed comment": (SMALL + b"/* the rows\n", "never closed"),
    "rows after USE": (SMALL + b"USE a; INSERT INTO pages VALUES (1);\n", "line 2"),
    "USE after a long comment": (SMALL + b"/* the\nsite */ USE a;\n", "line 3"),
    "other tables": (b"CREATE TABLE `orders` (id int);\n", "no table `pages`"),
    "no dump": (b"<html>", "no table `pages`"),
    "empty": (b"", "no table `pages`"),
    "zip of several files": (zipped(SMALL, "more.sql"), "has 2 files"),
}


@pytest.mark.parametrize(("content", "reason"), REFUSED.values(), ids=REFUSED)
def test_other_files_are_refused_with_the_reason(
    content: bytes, reason: str, tmp_path: Path
) -> None:
    with pytest.raises(RedisHaError) as caught:
        converted(tmp_path, content)
    assert reason in str(caught.value)
    assert "\n" not in str(caught.value)
