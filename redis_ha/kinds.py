"""The kinds of findings about a set. Metrics use their values as labels."""

from enum import StrEnum
from typing import Self


class Effect(StrEnum):
    """What a finding does to a part of the set. Only a warning leaves the set healthy."""

    SERVICE = "impairs the service"
    FAILOVER = "stops a failover"
    FAILOVER_FOR_NOW = "stops a failover, and may end by itself"
    WARNING = "warns"
    OBSTACLE = "explains `failover_obstacle`"


class Needs(StrEnum):
    """What a program needs to notice a finding."""

    NOTHING = "nothing"
    SSH = "SSH"
    SECRETS = "secrets"
    """CONFIG GET or ACL LIST. Both show passwords, so the user `monitor` may not run them."""


SERVICE, FAILOVER, FAILOVER_FOR_NOW, WARNING, OBSTACLE = Effect
NOTHING, SSH, SECRETS = Needs


class Kind(StrEnum):
    """A kind of finding: its released value, its effect, its meaning, and what it needs."""

    effect: Effect
    meaning: str
    needs: Needs

    def __new__(
        cls, value: str, effect: Effect = SERVICE, meaning: str = "", needs: Needs = NOTHING
    ) -> Self:
        """Create a member. Its text is the value alone."""
        kind = str.__new__(cls, value)
        kind._value_, kind.effect, kind.meaning, kind.needs = value, effect, meaning, needs
        return kind

    @classmethod
    def _missing_(cls, _: object) -> "Kind":
        """Records of other releases may have other kinds."""
        return cls.OTHER

    OTHER = ""

    DOWN = "down", SERVICE, "a Redis or a Sentinel does not answer"
    UNREACHABLE = "unreachable", SERVICE, "this machine cannot connect to the servers"
    UNTRUSTED = "untrusted", SERVICE, "a certificate is rejected"
    PASSWORD = "password", SERVICE, "a server rejects the password"
    OTHER_PASSWORD = (
        "other_password",
        SERVICE,
        "a replica of an existing set has a different password",
    )
    OWN_RIGHTS = "own_rights", SERVICE, "a server denies a command that redis-ha needs"
    CERTIFICATE = "certificate", SERVICE, "a server has an expired certificate"
    TLS = "tls", SERVICE, "a server speaks TLS, and redis-ha does not"
    PROTECTED_MODE = "protected_mode", SERVICE, "a server accepts only local connections"
    MAXCLIENTS = "maxclients", SERVICE, "a server accepts no new connections"
    BUSY = "busy", SERVICE, "a script or function blocks a Redis"
    LOADING = "loading", SERVICE, "a Redis is loading its data"
    MEMORY = "memory", SERVICE, "the master is full, and can evict nothing"
    DISK = "disk", SERVICE, "a Redis cannot save, and rejects writes"
    DISK_FULL = (
        "disk_full",
        SERVICE,
        "a write or a full sync fails, and the data disk is low on space",
    )
    DAMAGED_FILES = (
        "damaged_files",
        SERVICE,
        "the append-only files of a running Redis are missing or incomplete",
    )
    UNMOUNTED_DISK = "unmounted_disk", SERVICE, "a data disk is configured, but not mounted", SSH
    HIDDEN_FILES = "hidden_files", SERVICE, "a mount hides the files of a running Redis", SSH
    LOST_FOLDER = "lost_folder", SERVICE, "the data folder of a running Redis was deleted", SECRETS
    MOVED_FOLDER = "moved_folder", SERVICE, "a data folder was renamed, or has lost its link", SSH
    GUARD_FILES = "guard_files", SERVICE, "a guard cannot write its files", SSH
    FEW_REPLICAS = "few_replicas", SERVICE, "too few replicas are in sync for a write"
    WAITS_FOR_COPY = "waits_for_copy", SERVICE, "writes wait for a replica's full sync"
    MIN_REPLICAS = (
        "min_replicas",
        SERVICE,
        "`min-replicas-to-write` is above the number of replicas",
    )
    READ_ONLY = "read_only", SERVICE, "a client sent a write to a replica"
    REFUSAL = "refusal", SERVICE, "a server replies with another error"
    MASTERS = "masters", SERVICE, "there is no master, or more than one"
    WAITING = "waiting", SERVICE, "the guards cannot tell which node has the newest data"
    BLANK = "blank", SERVICE, "all servers of a known set have lost their data", SSH
    MOVE = "move", SERVICE, "a move from another server is unfinished", SSH
    NOT_APPLIED = "not_applied", SERVICE, "the inventory has other servers than the set", SSH
    HELD = "held", SERVICE, "a Redis waits until its guard admits it"
    OTHER_MASTER = "other_master", SERVICE, "a replica or a Sentinel follows a different master"
    LINK = "link", SERVICE, "a replica has no link to the master"
    LAG = "lag", SERVICE, "a replica is not in sync"
    REPLACED_DATA = (
        "replaced_data",
        SERVICE,
        "a full sync replaced data that may have held confirmed writes",
    )
    OLDER_DATA = "older_data", SERVICE, "the set has resumed with older data than it had before"
    VERSION = "version", SERVICE, "a server is older than redis-ha supports"
    START = "start", SERVICE, "why a Redis or a Sentinel is not running", SSH
    COPY = "copy", SERVICE, "why a replica's full sync fails, according to the logs", SSH
    PROCESS_DOWN = (
        "process_down",
        SERVICE,
        "a guard, or another service that the set needs, is not running",
        SSH,
    )
    PROCESS = "process", SERVICE, "such a service is running but does not work", SSH
    PROXY_FULL = "proxy_full", SERVICE, "a proxy has reached `proxy.max_connections`"
    PROXY_DOWN = "proxy_down", SERVICE, "a proxy has lost contact with the master (only `monitor`)"

    UNGUARDED = "unguarded", FAILOVER, "a guard hangs, or is not connected to its Redis"
    UNKNOWN_NODE = "unknown_node", FAILOVER, "the file of a guard lacks a running Redis", SSH
    WEAK_DURABILITY = (
        "weak_durability",
        FAILOVER,
        "a Redis protects writes less than the applied inventory says",
        SSH,
    )
    FEW_CONFIRMATIONS = (
        "few_confirmations",
        FAILOVER,
        "`min_replicas_to_write` is too low for the nodes, so a failover can lose writes",
    )
    CLOCK_SET_BACK = (
        "clock_set_back",
        FAILOVER,
        "a Sentinel has stopped its checks, because its clock was set back",
    )
    PROTECTED = "protected", FAILOVER, "protected mode rejects a Sentinel", SECRETS
    SENTINEL_LOGIN = "sentinel_login", FAILOVER, "a server rejects a Sentinel's password"
    SENTINEL_RIGHTS = (
        "sentinel_rights",
        FAILOVER,
        "a server denies a command that the Sentinels need",
    )
    USER_RIGHTS = "user_rights", FAILOVER, "a server denies such a command to a user of your own"
    MISSING_COMMAND = "missing_command", FAILOVER, "a command that the Sentinels need is renamed"
    SENTINEL_SETTING = (
        "sentinel_setting",
        FAILOVER,
        "a Sentinel's quorum or timeouts differ from the inventory",
    )
    SAME_MYID = "same_myid", FAILOVER, "two Sentinels have the same ID"
    STALE_REPLICAS = (
        "stale_replicas",
        FAILOVER,
        "a Sentinel noticed the loss of the master too late",
    )
    UNEXPECTED_SERVER = (
        "unexpected_server",
        FAILOVER,
        "the Sentinels know a server that is not in the inventory",
    )
    REMEMBERED_REPLICA = (
        "remembered_replica",
        FAILOVER,
        "the Sentinels of an existing set know a replica without a link",
    )
    REMEMBERED_SENTINEL = (
        "remembered_sentinel",
        FAILOVER,
        "the Sentinels of an existing set count one that is gone",
    )
    REPLICA_LOGIN = "replica_login", FAILOVER, "a Redis could not log in to a new master", SECRETS
    STANDBY_SETTING = (
        "standby_setting",
        FAILOVER,
        "a setting would make a replica reject writes once it is master",
        SECRETS,
    )
    SERVER_RIGHTS = (
        "server_rights",
        FAILOVER,
        "a server denies a command that replicas or other Sentinels need",
        SSH,
    )
    FIREWALL = "firewall", FAILOVER, "a node connects from an address that a firewall rejects", SSH
    UNWRITABLE = "unwritable", FAILOVER, "a server cannot write its configuration file", SSH

    NO_CANDIDATE = "no_candidate", FAILOVER_FOR_NOW, "no replica may become master"
    TILT = "tilt", FAILOVER_FOR_NOW, "a Sentinel is in TILT"
    NO_QUORUM = "no_quorum", FAILOVER_FOR_NOW, "a Sentinel cannot reach a quorum"
    UNKNOWN_SERVERS = "unknown_servers", FAILOVER_FOR_NOW, "a Sentinel does not know all servers"
    RECONNECTING = "reconnecting", FAILOVER_FOR_NOW, "a Sentinel has not reconnected after a start"
    NETWORK = "network", FAILOVER_FOR_NOW, "a Sentinel cannot reach a server that is up"

    LAYOUT = "layout", WARNING, "the inventory never allows a failover"
    OUTGROWN = "outgrown", WARNING, "the quorum is too low for the nodes"
    MAINTENANCE = "maintenance", WARNING, "a node is in maintenance, or the failover is paused"
    MAINTENANCE_OVERDUE = "maintenance_overdue", WARNING, "a maintenance has lasted over four hours"
    EXCLUDED = "excluded", WARNING, "an operator has set the priority of a replica to 0"
    CHAINED_REPLICA = "chained_replica", WARNING, "a replica has a replica"
    RENAMED_COMMAND = (
        "renamed_command",
        WARNING,
        "an existing set has renamed a command that the Sentinels need",
    )
    OLD_VOTES = "old_votes", WARNING, "a Sentinel of Valkey has kept the votes of the last failover"
    SERVER_ERROR = (
        "server_error",
        WARNING,
        "a Redis reports a failed save or a failed replicated command",
    )
    LOW_DISK = (
        "low_disk",
        WARNING,
        "a data disk is 95 % full, or too full for a rewrite or a full sync",
    )
    LOW_MEMORY = "low_memory", WARNING, "keys that cannot be evicted are close to `maxmemory`"
    EVICTS_PRECIOUS = (
        "evicts_precious",
        WARNING,
        "a nearly full set would evict the keys of a precious database first",
    )
    MANY_CLIENTS = "many_clients", WARNING, "a Redis or a Sentinel has reached 80 % of `maxclients`"
    UNDO_FILES = "undo_files", WARNING, "a node keeps append-only files for an unfinished undo"
    CERTIFICATE_ENDS = "certificate_ends", WARNING, "a certificate or the CA expires within 30 days"
    VERSION_DIFFERS = "version_differs", WARNING, "a replica has a newer version than the master"
    CLOCK_DIFFERS = (
        "clock_differs",
        WARNING,
        "a replica's clock differs from the master's",
    )
    USER_DIFFERS = "user_differs", WARNING, "an ACL user exists only on some nodes"
    RULES_DIFFER = (
        "rules_differ",
        WARNING,
        "an ACL user has a different password or different permissions on a replica",
        SECRETS,
    )
    SETTING_DIFFERS = (
        "setting_differs",
        WARNING,
        "a setting differs between a replica and the master",
        SECRETS,
    )
    CHANGED = "changed", WARNING, "a running server differs from the inventory", SSH
    LEFT = "left", WARNING, "a killed command has left a temporary change", SSH
    CUT_FILES = "cut_files", WARNING, "a repair at startup removed writes, and saved them", SSH
    TEMPORARY_FILES = "temporary_files", WARNING, "a killed Redis has left temporary files", SSH
    NOT_ENABLED = "not_enabled", WARNING, "a running service would not start at boot", SSH
    FOREIGN_UNIT = "foreign_unit", WARNING, "a handwritten unit replaces that of the package", SSH
    OLD_PASSWORDS = "old_passwords", WARNING, "a rotation has not removed all old passwords", SSH
    NO_HANDOVER = "no_handover", WARNING, "the hand-over is impaired", SSH
    OLD_PROGRAM = "old_program", WARNING, "a server or a proxy runs a replaced program", SSH
    RELEASE = "release", WARNING, "the nodes run a different release of redis-ha", SSH
    BACKUP_LATE = "backup_late", WARNING, "there is no recent good backup"
    BACKUP_FAILED = "backup_failed", WARNING, "the last backup has failed"
    BACKUP_NOT_LOADED = (
        "backup_not_loaded",
        WARNING,
        "the last backup was not verified by loading it",
    )
    BACKUP_NOT_COPIED = "backup_not_copied", WARNING, "`backup.after` has failed, or has not ended"
    NOT_DELIVERED = "not_delivered", WARNING, "a monitor's alerts or heartbeats do not arrive", SSH

    NO_MASTER = "no_master", OBSTACLE, "no master answers, so there is none to replace"
    NO_MAJORITY = "no_majority", OBSTACLE, "too few Sentinels would remain to elect a leader"
    NO_PROMOTION = "no_promotion", OBSTACLE, "a candidate refuses the commands of a promotion"
    NO_WRITES = "no_writes", OBSTACLE, "a candidate would reject writes as master"
    NO_FOLLOWER = "no_follower", OBSTACLE, "the other replicas could not follow a candidate"


DIFFERENCES = frozenset(kind for kind in Kind if "_differ" in kind)
