"""The errors of PostgreSQL that show a known cause. No I/O."""

from engine.observe.telemetry.log_patterns import LogPatterns, ServerError

LOG_PATTERNS = LogPatterns(
    # The states and names are those of the manual's appendix "PostgreSQL Error Codes". libpq has no
    # state for a failed connection, so the translations of a rejected password are listed.
    errors=(
        ServerError("25006", "read_only_sql_transaction", ("in a read-only transaction",)),
        ServerError(
            "28000",
            "invalid_authorization_specification",
            ("no pg_hba.conf entry for", "pg_hba.conf rejects"),
        ),
        ServerError(
            "28P01",
            "invalid_password",
            (
                ("password authentication failed", r"failed for (?:user|role) \\?[\"'“«]"),
                "passwort-authentifizierung für benutzer",
                "authentification par mot de passe échouée",  # codespell:ignore authentification,mot
                "la autentificación password falló",
                "autenticazione con password fallita",
                "не прошёл проверку подлинности",
                "のパスワード認証に失敗しました",
                "password 认证失败",
            ),
        ),
        ServerError(
            "42501",
            "insufficient_privilege",
            (
                (
                    "permission denied for",
                    r"denied for (?:table|relation|schema|sequence|function|database) ",
                ),
                "permission denied to create",
            ),
        ),
        ServerError(
            "42703",
            "undefined_column",
            (
                (
                    "does not exist",
                    r"\bcolumn (?!\w+ )\S{1,200}(?: of relation \S{1,200})? does not exist",
                ),
            ),
        ),
        ServerError(
            "42P01",
            "undefined_table",
            (("does not exist", r"\brelation \W\S{1,200} does not exist"),),
        ),
        ServerError("53100", "disk_full"),
        ServerError(
            "53300",
            "too_many_connections",
            ("too many clients already", "connection slots are reserved"),
        ),
        ServerError(
            "55P03",
            "lock_not_available",
            ("canceling statement due to lock timeout", "could not obtain lock on"),
        ),
        ServerError(
            "XX001",
            "data_corrupted",
            ("invalid page in block", "page verification failed, calculated"),
        ),
        ServerError("XX002", "index_corrupted"),
    ),
    causes={
        "data-damaged": ("could not locate a valid checkpoint record",),
        "settings-refused": (
            ("invalid value for parameter", r"\bfatal: invalid value for parameter"),
        ),
    },
    # Health checks, and this product's own checks, try the role of the system's user.
    routine=r'FATAL: +(?:terminating |connection to client lost|role "(?:root|postgres|nobody)" does not exist)',
)
