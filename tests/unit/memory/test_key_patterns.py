import pytest

from redis_ha.memory.key_patterns import (
    MAX_PURPOSES,
    OTHERS,
    NamedPattern,
    naming_for,
    without_ids,
)

SHA1 = "0123456789abcdef0123456789abcdef01234567"


@pytest.mark.parametrize(
    ("key", "name", "kind", "use"),
    [
        ("identData:3_1f2e", "TYPO3 cache", "entries", "cache"),
        ("identTags:3_1f2e", "TYPO3 cache", "tags by entry", "cache"),
        ("tagIdents:pageId_3", "TYPO3 cache", "entries by tag", "cache"),
        ("shop-pages:identData:3_1f2e", "shop-pages", "entries", "cache"),
        ("0a1b2c3d_identData:3_1f2e", "TYPO3 cache 0a1b2c3d", "entries", "cache"),
        ("0a1b2c3d.identData:3_1f2e", "TYPO3 cache", "entries", "cache"),
        ("shop_0a1b2c3d.4e5f6a7b.tagIdents:pageId_3", "shop", "entries by tag", "cache"),
        (f"lock:{SHA1}:sites", "locks", "redis_sentinel", "locks"),
        (f"typo3_ses_BE_{SHA1}_{SHA1}", "TYPO3 sessions", "backend", "sessions"),
        (f"shop-typo3_ses_FE_{SHA1}_{SHA1}", "TYPO3 sessions", "frontend", "sessions"),
        ("PHPREDIS_SESSION:abc", "PHP sessions", "php-redis", "sessions"),
        ("PHPREDIS_SESSION:abc_LOCK", "locks", "php-redis", "locks"),
        ("session:abc", "PHP sessions", "redis-ha", "sessions"),
        ("session-lock:abc", "locks", "redis-ha", "locks"),
        ("shop:session-lock:<expiry>", "PHP sessions", "expiry", "locks"),
        (f"shop:etc-site:session:{'k' * 26}", "PHP sessions", "redis-ha", "sessions"),
        (f"{SHA1}:lock:mutex:pagesection", "locks", "distributed-locks", "locks"),
        ("redis-ha:drill:1:2", "redis-ha", "writes of drills", "own"),
        ("key:__rand_int__", "redis-benchmark", "", ""),
        ("cart:17:items", "cart:*", "", ""),
        ("user4711", "user*", "", ""),
        ("plain", "plain", "", ""),
        ("a\nidentData:1", "a\n", "entries", "cache"),
        ("\x1b[2J\udcff:1", "\x1b[*J\\xff:*", "", ""),
    ],
)
def test_purpose_follows_from_the_name(key: str, name: str, kind: str, use: str) -> None:
    purpose = naming_for(0)(key)
    assert (purpose.name, purpose.kind, purpose.use) == (name, kind, use)


UUID = "0f8fad5b-d9cb-469f-a165-70867728950e"


@pytest.mark.parametrize(
    ("key", "shown"),
    [
        ("PHPREDIS_SESSION:abc", "PHPREDIS_SESSION:*"),
        ("PHPREDIS_SESSION:abc_LOCK", "PHPREDIS_SESSION:*"),
        (f"typo3_ses_FE_{SHA1}_{SHA1}", "typo3_ses_FE_*"),
        ("session-lock:abc", "session-lock:*"),
        ("sess_x9-Kd,3", "sess_*"),
        (f"spring:session:sessions:{UUID}", "spring:session:*"),
        (":1:django.contrib.sessions.cachek3v9d8", ":1:django.contrib.sessions.cache*"),
        (f"login:{UUID}:user", "login:*:user"),
        ("token:k3v9D8s7F6g5h4J3", "token:*"),
        (f"pages:identData:{SHA1}", f"pages:identData:{SHA1}"),
        ("cart:17:items", "cart:17:items"),
        ("product-descriptions:en", "product-descriptions:en"),
    ],
)
def test_names_are_shown_without_session_ids(key: str, shown: str) -> None:
    assert without_ids(key) == shown


def test_purpose_of_sessions_has_no_id() -> None:
    purpose_of = naming_for(0)
    assert purpose_of("sess_x9-Kd,3").name == purpose_of("sess_Zu7_b").name == "sess_*"


def test_inventory_names_purposes_of_a_database() -> None:
    named = [NamedPattern.read("pages = 3/*"), NamedPattern.read("carts = */cart:*")]
    in_3, in_4 = naming_for(3, named), naming_for(4, named)
    assert in_3("identData:1").name == "pages"
    assert (in_3("tagIdents:x").name, in_3("tagIdents:x").kind) == ("pages", "entries by tag")
    assert in_4("identData:1").name == "TYPO3 cache"
    assert in_4("cart:1").name == "carts"
    assert in_4("carts:1").name == "carts:*"


def test_keys_of_a_purpose_share_an_object() -> None:
    purpose_of = naming_for(0)
    assert purpose_of("cart:1") is purpose_of("cart:2")
    assert purpose_of("cart:1") != naming_for(1)("cart:1")


def test_number_of_purposes_is_limited() -> None:
    purpose_of = naming_for(0)
    purposes = {purpose_of(f"{'x' * number}:1") for number in range(1, 40)}
    purposes |= {
        purpose_of(f"{chr(97 + number % 26)}{'y' * (number // 26)}:") for number in range(300)
    }
    assert len(purposes) == MAX_PURPOSES + 1
    assert purpose_of("another:key").name == OTHERS
