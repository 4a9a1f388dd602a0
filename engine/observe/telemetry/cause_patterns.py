"""Log message patterns that identify known causes, and context rules that refine them. No I/O.

Each entry has a lower-case substring that occurs in every matching line, plus a regular expression
if the substring alone is ambiguous. Most lines contain none of the substrings and need no further
matching. The regular expressions use only bounded repetition. A message that only one technology
writes belongs in its integration's ``log_patterns.py``.
"""

from collections.abc import Mapping

from engine.observe.telemetry.log_patterns import LOG_PATTERNS, CausePattern

_NOT_ACCESS_LOG = r"^(?!.*\b(?:get|post|put|patch|delete|head|options) \\?[\"']?/)"
"""Excludes lines about requests that the service served itself, which have a path but no host."""
_5XX = r"\b5[0-3]\d\b(?=$|[^\w\s]| (?:internal|bad|service|gateway|server|error|from|on|after|when|while)\b)"
_ANSWERED = r"(?:answer|return|respond|repli|reply|fail)(?:s|ed|ing)?"
_KEY = r"[ -](?:access )?(?:token|key|secret)"
_OWN_KEY = rf"(?:service(?: account)?|machine|deploy|bot|integration){_KEY}"
_ANY_KEY = rf"(?:api|oauth2?){_KEY}"
_CLIENT_CONTEXT = (
    r"\b(?:incoming|inbound|rejecting|reject(?:s|ed)?(?! by))\b|\b(?:request|call|login|token|key)s? (?:of|from|by) "
    r"|\b(?:customer|client|user|tenant|caller|partner|visitor|consumer)s?\b|\bauthenticat\w{1,4} (?:the )?request\b"
    r"|\b(?:client|remote|source|peer)?_?(?:ip_?)?addr(?:ess)?="
)
_NO_CLIENT_CONTEXT = rf"^(?!.*(?:{_CLIENT_CONTEXT}))"
"""Excludes lines that mention a client.

A service that rejects a client's key logs the same words as a service whose own key is rejected.
"""
_CALLED = (
    r"(?=.*(?:https?://|\b(?:calling|calls? to|upstream|our)\b|\b(?:response|answer|reply) (?:of|from) "
    r"|\b(?:answered|responded|returned|replied|said)\b))"
)
"""Requires the line to mention an outgoing call."""
_POOL_TIMEOUT = (
    r"\b(?:time[d-]? ?out|could not|couldn't|cannot|unable to)\b.{0,40}?"
    r"\b(?:acquir|obtain|fetch|get|wait|check|borrow)\w{0,4}(?: out| for)?(?: an?)?(?: open| new)? connection\b"
)

_GENERAL: Mapping[str, tuple[CausePattern, ...]] = {
    "disk-full": (
        # ENOSPC and EDQUOT messages of C libraries, also used by Python, Go, Rust, Java, Node and
        # nginx.
        *("no space left on device", "disk quota exceeded", ("enospc", r"\benospc\b(?!: system)")),
        ("[errno", r"\[errno (?:28|122)\]"),
        *("auf dem gerät ist kein speicherplatz", "aucun espace disponible sur le périphérique"),  # codespell:ignore ist,espace
        *("no queda espacio en el dispositivo", "spazio esaurito sul d", "sem espaço livre no disp"),
        *("não há espaço disponível no disp", "geen ruimte meer over op", "brak miejsca na urządzeni"),
        *("на устройстве не осталось свободного", "デバイスに空き領域がありません"),
        *("设备上没有空间", "裝置上已無多餘空間", "장치에 남은 공간이 없음"),
        # .NET, SQLite, MySQL, Elasticsearch, Redis, and common custom messages.
        *("not enough space on the disk", "out of disk space"),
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
    "read-only": (
        ("read-only file system", r"\[errno 30\]|\berofs\b|(?:: |\()read-only file system"),
    ),
    "data-damaged": (
        "database disk image is malformed",
    ),
    "certificate-expired": (
        ("certificate has expired", r"^(?!.*client ssl certificate verify)"),
        *("certificateexpired", "certificate expired", "expired certificate", "certificate: expired"),
        ("path validation failed", r"validity check failed|expired"),
    ),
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
        ("payment required", r"\b402\b.{0,20}payment required"),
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
        ("expired", rf"{_NO_CLIENT_CONTEXT}{_CALLED}.*(?:\b{_ANY_KEY}\b.{{0,40}}\bexpired\b|\bexpired {_ANY_KEY}\b)"),
        ("expired", rf"{_NO_CLIENT_CONTEXT}.*https?://[^\s\"']{{1,300}}+.{{0,80}}\btoken (?:has |is )?expired\b"),
        ("authentication", r"\bsmtp\w{0,30}\b.{0,20}\b535\b"),
        *("permission denied (publickey", "token expired and refresh token is not set"),
    ),
    "permission-denied": (
        # EACCES from C libraries: with its number, after a system call's name, or as an exception
        # class.
        ("permission denied", r"\[errno 13\]|\beacces\b|\(13: perm|\(os error 13\)|permissionerror"),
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
        # A certificate that is not yet valid: OpenSSL, GnuTLS, Node, Java, rustls, mbed TLS.
        ("not yet valid", r"^(?!.*expired)(?!.*client ssl certificate verify).*\bcertificate\b"),
        ("not valid yet", r"^(?!.*client ssl certificate verify).*\b(?:certificate|release file)\b"),
        *("certificatenotyetvalid", "notvalidyet"),
        "validity starts in the future",
    ),
    "name-not-resolved": (
        *("getaddrinfo enotfound", "no such host", "name or service not known", "unknownhost"),
        *("nodename nor servname provided", "could not resolve host", "name does not resolve"),
        *("could not translate host name", "host not found in upstream"),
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
        # Python, the JVM, .NET, Node, Go, C++ and Rust, Ruby, C libraries.
        ("memoryerror", r"(?<![a-z])(?:no)?memoryerror\b"),
        *("java.lang.outofmemoryerror", "system.outofmemoryexception", "heap out of memory"),
        # The OOM killer, as reported by the kernel and by systemd.
        *("out of memory: killed process", "failed with result 'oom-kill'"),
        *("runtime: out of memory", "std::bad_alloc", "memory allocation of"),
        ("cannot allocate memory", r"\[errno 12\]|\benomem\b|: cannot allocate memory"),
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
    "files-used-up": (
        ("too many open files", r"too many open files(?! in system)"),
        # Node and Erlang log the error's symbolic name.
        *(("emfile", r"\bemfile\b"), "out of file descriptors"),
    ),
    "connections-used-up": (
        # MySQL (1040), PostgreSQL (53300), MongoDB, Oracle.
        "too many connections",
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
    "dependency-fails": (
        # requests, httpx, reqwest, axios, got, aiohttp, urllib.
        ("server error", r"\b5\d\d server error: .{0,200} for url\b|server error \\?'[^']{0,80}' for url"),
        ("failed with status code", r"failed with status code 5\d\d\b"),
        ("response code", r"\bresponse code 5\d\d \("),
        ("clientresponseerror", r"\b5\d\d, message="),
        ("http error", r"\bhttp error 5\d\d: "),
        # .NET, Spring. Go has no standard message for this.
        ("does not indicate success", r"success: 5\d\d\b"),
        ("httpservererrorexception", ""),
        ("from", r"\b5\d\d [a-z ]{3,40} from (?:get|post|put|patch|delete|head) \S{0,8}://"),
        ("unexpected", rf"{_NOT_ACCESS_LOG}.*\bunexpected (?:http )?(?:response )?status(?: code)?:? 5\d\d\b"),
        # Custom messages: "billing API returned HTTP 503", "503 from https://…".
        *(
            (verb, rf"{_NOT_ACCESS_LOG}.*\b{_ANSWERED}(?: with)?(?: an?)?(?: (?:http|status|code|error)){{0,3}}:? {_5XX}")
            for verb in ("answer", "return", "respond", "repl")
        ),
        ("://", rf"https?://[^\s\"']{{1,300}}+\W{{0,3}} .{{0,40}}\b(?:{_ANSWERED}|got|gave|status|http|error)\b.{{0,20}}{_5XX}"),
        ("://", rf"{_NOT_ACCESS_LOG}(?=.*https?://).*\b5\d\d (?:internal server error|bad gateway|service unavailable|gateway time-?out)\b"),
        ("from", r"\b(?:status|http|error)(?: code)?:? 5[0-3]\d (?:returned |received )?from \S"),
        ("://", r"\b5[0-3]\d\b[^:]{0,40}\b(?:from|for|by|calling)\b.{0,20}://"),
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
        # A client's expired certificate is the client's problem.
        (r"\bhandshake error from\b(?!.*\bremote error\b)", ""),
        # Go uses one message for both cases and appends which one applies.
        (r"\bis after\b", "certificate-expired"),
        (r"\bis before\b", "clock-wrong"),
        (r"\bor (?:is )?not yet valid", "certificate-out-of-time"),
    ),
    "certificate-out-of-time": (_CUSTOMER_ENDPOINTS,),
    "clock-wrong": (_CUSTOMER_ENDPOINTS,),
    "dependency-fails": (_CUSTOMER_ENDPOINTS,),
    "credential-refused": (
        _CUSTOMER_ENDPOINTS,
        (r"\bsignature (?:expired|not yet current): |\bin a reasonable timeframe\b", "clock-wrong"),
    ),
    "quota-used-up": ((r"\bper ?minute|\bretry in \d", ""),),
    "name-not-resolved": (
        _CUSTOMER_ENDPOINTS,
        # The name server is not responding, so the name itself may be correct.
        (r"\btemporary failure in name resolution|\beai_again\b|\bserver misbehaving\b", ""),
    ),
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
