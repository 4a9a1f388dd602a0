"""The errors of MySQL and MariaDB that show a known cause. No I/O."""

from engine.observe.telemetry.log_patterns import LogPatterns, ServerError

LOG_PATTERNS = LogPatterns(
    # The server sends the catch-all state HY000 or 42000 with most of these, so each has the state
    # that means the same.
    errors=(
        ServerError("53100", "ER_DISK_FULL", number=1021),
        ServerError(
            "53300",
            "ER_CON_COUNT_ERROR",
            (("too many connections", r"connections(?! from| per| for (?!role|database))"),),
            1040,
        ),
        ServerError(
            "42501",
            "ER_DBACCESS_DENIED_ERROR",
            (("access denied for user", " to database "),),
            1044,
        ),
        ServerError(
            "28P01",
            "ER_ACCESS_DENIED_ERROR",
            (("access denied for user", r"\(using password: (?:yes|no)\)"),),
            1045,
        ),
        ServerError(
            "42S22", "ER_BAD_FIELD_ERROR", (("unknown column ", r"column \W\S{1,200} in "),), 1054
        ),
        ServerError(
            "28000", "ER_HOST_IS_BLOCKED", ("is blocked because of many connection",), 1129
        ),
        ServerError(
            "28000", "ER_HOST_NOT_PRIVILEGED", ("is not allowed to connect to this m",), 1130
        ),
        ServerError("42501", "ER_TABLEACCESS_DENIED_ERROR", ("command denied to user",), 1142),
        ServerError(
            "42S02", "ER_NO_SUCH_TABLE", (("doesn't exist", r"\btable \W\S{1,200} doesn"),), 1146
        ),
        ServerError(
            "53300",
            "ER_TOO_MANY_USER_CONNECTIONS",
            (
                (
                    "active connections",
                    r"\balready (?:has )?more than \S{0,24} active connections\b",
                ),
            ),
            1203,
        ),
        ServerError("55P03", "ER_LOCK_WAIT_TIMEOUT", ("lock wait timeout exceeded",), 1205),
        # The number 1290 stands for any option that prevents a statement, so only its message counts.
        ServerError(
            "25006",
            "ER_READ_ONLY_MODE",
            (("read-only", r"running with the --(?:super-)?read-only"),),
            1836,
        ),
        ServerError("25006", "ER_CANT_EXECUTE_IN_READ_ONLY_TRANSACTION", number=1792),
        ServerError(
            "28P01", "ER_MUST_CHANGE_PASSWORD_LOGIN", ("password has expired. to log in",), 1862
        ),
    ),
    causes={
        "data-damaged": ("database page corruption",),
        "settings-refused": (("unknown variable", r"\b(?:mysqld|mariadbd): unknown variable"),),
    },
    # Health checks, and this product's own checks, try the socket without a password.
    routine=r"Access denied for user '(?:root|mysql)'@'localhost'(?! \(using password: YES)",
)
