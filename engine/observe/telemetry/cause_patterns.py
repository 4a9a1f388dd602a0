"""The known cause of each error code, the phrases of errors without a code, and context rules. No I/O.

Each phrase has a lower-case substring that occurs in every matching line, plus a regular expression
if the substring alone is ambiguous. Most lines contain none of the substrings and need no further
matching. The regular expressions use only bounded repetition. A message that only one technology
writes belongs in its integration's ``log_patterns.py``.
"""

from collections.abc import Mapping
from http import HTTPStatus

from engine.observe.telemetry.error_codes import CodeKind
from engine.observe.telemetry.log_patterns import LOG_PATTERNS, CausePattern

CAUSE_BY_CODE: Mapping[CodeKind, Mapping[str, str]] = {
    CodeKind.ERRNO: {
        "EACCES": "permission-denied",
        "EDQUOT": "disk-full",
        "EMFILE": "files-used-up",
        "ENOMEM": "memory-used-up",
        "ENOSPC": "disk-full",
        "EROFS": "read-only",
    },
    CodeKind.SQLSTATE: {
        "25006": "database-read-only",
        "28000": "rights-refused",
        "28P01": "credential-refused",
        "42501": "rights-refused",
        **dict.fromkeys(("42703", "42P01", "42S02", "42S22"), "schema-mismatch"),
        "53100": "disk-full",
        "53300": "connections-used-up",
        "55P03": "locked",
        **dict.fromkeys(("XX001", "XX002"), "data-damaged"),
    },
    CodeKind.HTTP: {
        str(HTTPStatus.UNAUTHORIZED): "call-unauthorized",
        str(HTTPStatus.PAYMENT_REQUIRED): "quota-used-up",
        str(HTTPStatus.FORBIDDEN): "call-forbidden",
        str(HTTPStatus.TOO_MANY_REQUESTS): "rate-limited",
        **dict.fromkeys(map(str, range(500, 600)), "dependency-fails"),
    },
    CodeKind.RESOLVER: {
        "EAI_AGAIN": "resolver-fails",
        "EAI_FAIL": "resolver-fails",
        "": "name-not-resolved",
    },
    CodeKind.TLS: {
        "CERT_HAS_EXPIRED": "certificate-expired",
        "CERT_NOT_YET_VALID": "clock-wrong",
        "": "certificate-untrusted",
    },
}
"""The id of the cause for each code. "" stands for all other codes of a kind."""

_OWN_KEY = (
    r"(?:service(?: account)?|machine|deploy|bot|integration)[ -](?:access )?(?:token|key|secret)"
)
_CLIENT_CONTEXT = (
    r"\b(?:incoming|inbound|rejecting|reject(?:s|ed)?(?! by))\b|\b(?:request|call|login|token|key)s? (?:of|from|by) "
    r"|\b(?:customer|client|user|tenant|caller|partner|visitor|consumer)s?\b|\bauthenticat\w{1,4} (?:the )?request\b"
    r"|\b(?:client|remote|source|peer)?_?(?:ip_?)?addr(?:ess)?="
)
_NO_CLIENT_CONTEXT = rf"^(?!.*(?:{_CLIENT_CONTEXT}))"
"""Excludes lines that mention a client.

A service that rejects a client's key logs the same words as a service whose own key is rejected.
"""
_POOL_TIMEOUT = (
    r"\b(?:time[d-]? ?out|could not|couldn't|cannot|unable to)\b.{0,40}?"
    r"\b(?:acquir|obtain|fetch|get|wait|check|borrow)\w{0,4}(?: out| for)?(?: an?)?(?: open| new)? connection\b"
)

_GENERAL: Mapping[str, tuple[CausePattern, ...]] = {
    "disk-full": (
        # SQLite, MySQL, Elasticsearch, and common custom messages.
        "out of disk space",
        ("full", r"(?:\b(?:disk|file ?system|partition)|/dev/\w{2,20})(?: space)?(?: is)?(?: now)? full\b"),
        ("is full", r"\bthe table [\"'`][^\"'`]{0,64}[\"'`] is full"),
        *("read-only-allow-delete", "read-only / allow delete"),
        ("flood stage disk watermark", r"watermark \[[^\]]{1,20}\] exceeded"),
    ),
    # PyTorch. Other programs report it as a full disk.
    "shared-memory-full": ("workers are out of shared memory",),
    "database-full": (
        # Oracle (ORA-01650 to 01655, 00257), SQL Server (1105, 9002), Db2.
        ("unable to extend", r"\bunable to extend .{1,200} in (?:undo )?tablespace\b"),
        "archiver error. connect internal only",
        ("is full", r"\btransaction log for (?:the )?database\b.{0,140} is full\b|\bfilegroup is full\b"),
    ),
    "inodes-used-up": (("inodes", r"\b(?:no (?:more |free )?|out of (?:free )?)inodes\b|\binodes (?:are |is )?(?:exhausted|used up|full)\b"),),
    # Linux connection tracking and neighbour tables.
    "kernel-limit": ("table full, dropping packet", "neighbor table overflow", "neighbour table overflow"),
    "disk-broken": (
        ("i/o error", r"\bi/o error, dev \w|\bbuffer i/o error on dev"),
        ("input/output error", r"could not (?:read|write|fsync|open|extend).{1,300}input/output error"),
        *("ext4-fs error", "remounting filesystem read-only"),
    ),
    "data-damaged": (
        "database disk image is malformed",
    ),
    # SQLite, Oracle, SQL Server.
    "schema-mismatch": ("no such column: ", "no such table: ", "ora-00904", "ora-00942", "invalid column name "),
    "certificate-out-of-time": (
        # .NET, and many custom messages, do not distinguish "expired" from "not yet valid".
        "nottimevalid",
        ("not yet valid", r"\bexpired,? or (?:is )?not yet valid"),
    ),
    "license-expired": (
        ("license", r"(?<!driving )(?<!driver's )\blicense (?:key )?(?:has |is |was )?expired\b"),
        ("licence", r"(?<!driving )\blicence (?:key )?(?:has |is |was )?expired\b"),
    ),
    "quota-used-up": (
        *("insufficient_quota", "exceeded your current quota", "billing hard limit"),
        *("dailylimitexceeded", "servicequotaexceeded", "daily message quota exceeded"),
        ("exceeded quota:", r"\bforbidden: exceeded quota:"),
        # Google's daily quota. Per-minute rate limits have another message and clear on their own.
        ("quotaexceeded", r"\bquotaexceeded\b"),
    ),
    "credential-refused": (
        # Oracle, SQL Server.
        *("ora-01017", "ora-28000", "ora-28001"),
        ("login failed for user", r"\bsqlexception\b|\bsql server\b|\b18456\b"),
        # MongoDB, Kafka, Elasticsearch.
        "saslauthentication",
        ("authentication failed", r"\b(?:mongo\w{0,30}error|operationfailure): authentication failed"),
        "exception authenticating mongocredential",
        ("authentication failed", r"failed authentication due to: "),
        ("unable to authenticate user", r"\bsecurity_exception\b"),
        # AWS, OAuth (RFC 6749), Azure, OpenAI, Stripe, mail, SSH.
        ("expiredtoken", r"\(expiredtoken(?:exception)?\)|<code>expiredtoken|\b(?:code|api error)\W{1,4}expiredtoken|\bexpiredtoken(?:exception)?: the (?:provided|security) "),
        *("signaturedoesnotmatch", "invalidaccesskeyid", "the security token included in the request is"),
        ("invalid_client", r"^(?!.*addr(?:ess)?=).*\binvalid_client\b"),
        *("invalid_grant: invalid jwt", "aadsts7000215", "aadsts7000222"),
        ("api key provided", r"\b(?:invalid|incorrect) api key provided:"),
        ("expired", rf"{_NO_CLIENT_CONTEXT}.*(?:\b{_OWN_KEY}\b.{{0,40}}\bexpired\b|\bexpired {_OWN_KEY}\b)"),
        ("authentication", r"\bsmtp\w{0,30}\b.{0,20}\b535\b"),
        *("permission denied (publickey", "token expired and refresh token is not set"),
    ),
    "permission-denied": (
        # Applications use EACCES's message for their own users too, so it needs a system call.
        (": permission denied", r"^(?!.*\buser ).*\b(?:open|mkdir|create|write|read|stat|unlink|remove|rename|exec) [^\s:]{1,250}: permission denied"),
        *("connect: permission denied", "bind: permission denied"),
        ("(permission denied)", r"filenotfoundexception: "),
        *("java.nio.file.accessdeniedexception", "unauthorizedaccessexception: access to the path"),
        # Cloud providers.
        ("accessdenied", r"<code>accessdenied<|\(accessdenied(?:exception)?\) when calling|accessdenied: access denied|error code: accessdenied|\baccessdeniedexception: user: arn:"),
        ("is not authorized to perform", r"\barn:aws"),
        *("iam_permission_denied", "authorizationpermissionmismatch"),
    ),
    "rights-refused": (
        # MongoDB, Kafka.
        ("not authorized on", r"not authorized on \S{1,64} to execute command"),
        *("topic authorization failed", "topicauthorization"),
        *("not authorized to access group", "groupauthorization"),
    ),
    "clock-wrong": (
        # AWS, Kerberos, Google.
        "difference between the request time and the current",
        *("clock skew too great", "check that your computer's clock is set correctly"),
        # Clustered systems: etcd, Ceph, CockroachDB.
        ("clock", r"\bclock (?:difference against peer|skew detected|synchronization error)\b"),
        ("not valid yet", r"\brelease file\b"),  # apt
    ),
    "settings-refused": (
        # Several servers, PHP, Django, Spring, Prometheus.
        ("configuration file", r"configuration file \S{1,300} (?:test failed|contains errors)"),
        "failed to load configuration file",
        *("exceptions.improperlyconfigured", "error loading config"),
        "could not resolve placeholder",
    ),
    "workers-used-up": (
        # gunicorn, uWSGI, Tomcat, the JVM.
        ("worker timeout", r"\bworker timeout \(pid"),
        ("listen queue of socket", r"\bfull\b"),
        ("currently busy, waiting", r"\ball threads \("),
        ("rejectedexecutionexception", ""),
    ),
    "locked": (
        # SQLite, Oracle, SQL Server, MongoDB.
        *("database is locked", "database table is locked", "sqlite_busy"),
        *("ora-00054", "lock request time out period exceeded"),
        # Lock files: apt and dpkg, Terraform, RocksDB and LevelDB, PostgreSQL.
        *("could not get lock", "unable to acquire the dpkg", "error acquiring the state lock"),
        ("resource temporarily unavailable", r"^.{0,80}\block\b"),
        ("lock file", r"\block file \S{1,100} already exists"),
    ),
    "memory-used-up": (
        # Python, the JVM, .NET, Node, Go, C++ and Rust, Ruby.
        ("memoryerror", r"(?<![a-z])(?:no)?memoryerror\b"),
        *("java.lang.outofmemoryerror", "system.outofmemoryexception", "heap out of memory"),
        # The OOM killer, as reported by the kernel and by systemd.
        *("out of memory: killed process", "failed with result 'oom-kill'"),
        *("runtime: out of memory", "std::bad_alloc", "memory allocation of"),
    ),
    "memory-limit": (
        # PHP, ClickHouse, Elasticsearch.
        ("allowed memory size of", r"\bexhausted\b"),
        "circuit_breaking_exception",
        # SQL Server, and PostgreSQL's fixed-size lock table.
        *("insufficient system memory in resource pool", ("out of shared memory", r"(?:^|: )out of shared memory\b")),
        ("memory limit", r"db::exception: .{0,40}\bmemory limit .{0,40}exceeded"),
    ),
    "threads-used-up": (
        # Python, Ruby, Go, C libraries. The JVM reports it as an out-of-memory error.
        *("can't start new thread", "can't create thread", "failed to create new os thread"),
        ("pthread_create", r"\bpthread_create\W.{0,60}resource temporarily unavailable"),
    ),
    "files-used-up": ("out of file descriptors",),
    "connections-used-up": (
        # MongoDB, Oracle.
        "too many open connections",
        *("ora-00018", "ora-00020"),
        # Pool timeouts: Rails, Prisma, Knex, Tomcat, DBCP, .NET, psycopg, r2d2, sqlx, MongoDB.
        ("connection", rf"^(?!.*\brefused\b).*{_POOL_TIMEOUT}"),
        # HikariCP, SQLAlchemy, Npgsql, Ecto, Sequelize.
        "to checkout a connection has timed out",  # c3p0
        *("connection is not available, request timed out", "queuepool limit of size"),
        *("connection pool has been exhausted", "connectionacquiretimeouterror"),
        "connection not available and request was dropped",
        # The pools of node-postgres, MariaDB's Node.js connector and go-redis.
        *("timeout exceeded when trying to connect", "failed to retrieve a connection from pool"),
        "connection pool timeout",
        "connection pool exhausted",  # psycopg2, redigo
    ),
}  # fmt: skip
_TABLES = (*(it.causes for it in LOG_PATTERNS.all.values()), _GENERAL)
CAUSE_PATTERNS: Mapping[str, tuple[CausePattern, ...]] = {
    cause: tuple(pattern for it in _TABLES for pattern in it.get(cause, ()))
    for table in _TABLES
    for cause in table
}

_KERNEL_RESOURCES = (
    r"\bkey ?rings?\b|\bsession key\b|\badd_key\b|\bkeyctl\b|\bcgroups?\b|\bsem(?:get|_open|lock)\b"
    r"|\bsemaphores?\b|\bmutex\b|\bunshare\b|(?<!git )\bclone3?(?:\(\))?: |\bfork/exec\b"
    r"|\b(?:new|creat\w{1,3}) (?:new |user |pid ){0,2}namespace|\bmounting\b.{1,400}\bto rootfs\b"
    r"|/dev/ptmx|\bopenpty\b"
)
_CUSTOMER_ENDPOINTS = (
    # Kubernetes' own webhooks, called by their service names, are not customer endpoints.
    (
        r"^(?!.*(?:\bcall(?:ing)? webhook|\bconversion webhook|\.svc\b)).*"
        r"(?:\bweb[ _-]?hooks?(?:\b|_)|\b(?:callback|postback|subscriber)(?:[ _-]?(?:url|uri|endpoint)\b| (?:to|for)\b)"
        r"|\b(?:customer|tenant|merchant|partner|subscriber)(?:'s|s)?[ _-](?:own )?(?:url|endpoint|server|host|domain|site)\b)"
    ),
    "",
)
"""Matches calls to customer-supplied addresses, whose failures the customer has to fix."""
_CLIENT_CERTIFICATES = (
    r"\bhandshake error from\b(?!.*\bremote error\b)|client ssl certificate verify|could not accept ssl",
    "",
)
"""Matches a server's complaint about a client's certificate, which the client has to fix."""
CAUSE_OVERRIDES: Mapping[str, tuple[tuple[str, str], ...]] = {
    "disk-full": (
        # The kernel returns ENOSPC and EDQUOT for many limited resources (shm_open, semget,
        # add_key, unshare, mount, inotify_add_watch; see man section 2). System V segments have a
        # count limit (shmget(2)), whereas POSIX segments are files.
        (r"\bshmget\b|\bcreate shared memory segment\b", "kernel-limit"),
        (
            r"\bshared[ _-]?memory\b|/dev/shm\b|\bshm(?:get|_open|em)\b|</torch_",
            "shared-memory-full",
        ),
        (r"\binodes?\b", "inodes-used-up"),
        (_KERNEL_RESOURCES, "kernel-limit"),
        # Most programs keep working without file watches, and a full mailbox is the customer's
        # problem.
        (
            r"\binotify|\bfsnotify|\bwatch(?:er|ers|es)?\b|\bmailbox\b",
            "",
        ),
    ),
    "certificate-expired": (
        _CUSTOMER_ENDPOINTS,
        _CLIENT_CERTIFICATES,
        (r"\bgift certificate", ""),
        # Go uses one message for both cases and appends which one applies.
        (r"\bis after\b", "certificate-expired"),
        (r"\bis before\b", "clock-wrong"),
        (r"\bor (?:is )?not yet valid", "certificate-out-of-time"),
    ),
    "certificate-out-of-time": (_CUSTOMER_ENDPOINTS,),
    "certificate-untrusted": (_CUSTOMER_ENDPOINTS, _CLIENT_CERTIFICATES),
    "clock-wrong": (_CUSTOMER_ENDPOINTS, _CLIENT_CERTIFICATES),
    **dict.fromkeys(
        ("dependency-fails", "call-unauthorized", "call-forbidden", "rate-limited"),
        (_CUSTOMER_ENDPOINTS,),
    ),
    # A customer's own name server can fail too.
    **dict.fromkeys(("name-not-resolved", "resolver-fails"), (_CUSTOMER_ENDPOINTS,)),
    # A policy denies rows to the application's users on purpose.
    "rights-refused": ((r"\brow-level security\b", ""),),
    "credential-refused": (
        _CUSTOMER_ENDPOINTS,
        (r"\bsignature (?:expired|not yet current): |\bin a reasonable timeframe\b", "clock-wrong"),
    ),
    "quota-used-up": ((r"\bper ?minute|\bretry in \d", "rate-limited"),),
    "disk-broken": ((r"\bdev (?:fd|sr|loop)\d", ""),),
    "workers-used-up": ((r"\[(?:terminated|shutting down)\b", ""),),
    "memory-used-up": (
        (r"\bunable to create (?:new )?native thread", "threads-used-up"),
        # PostgreSQL requests the configured amount. Redis needs twice its memory to save, and a
        # restart would lose data.
        (r"\bshared[ _-]?memory\b", "shared-memory-full"),
        (r"\bsave in background\b|\bbgsave\b|\bappend only file\b", "data-not-saved"),
    ),
    "files-used-up": ((r"\binotify|\bfsnotify|\bwatch(?:er)?", ""),),
}
"""Rules that reclassify a cause by the rest of its line. The first match wins; "" discards it."""
