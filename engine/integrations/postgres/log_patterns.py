"""The log messages of PostgreSQL that show a known cause. No I/O."""

from engine.observe.telemetry.log_patterns import LogPatterns

LOG_PATTERNS = LogPatterns(
    causes={
        "data-damaged": (
            "invalid page in block",
            "could not locate a valid checkpoint record",
            "page verification failed, calculated",
        ),
        "credential-refused": (
            (
                "password authentication failed",
                r"authentication failed for (?:user|role) \\?[\"'“«]",
            ),
            "passwort-authentifizierung für benutzer",
            "authentification par mot de passe échouée",  # codespell:ignore authentification,mot
            "la autentificación password falló",
            "autenticazione con password fallita",
            "не прошёл проверку подлинности",
            "のパスワード認証に失敗しました",
            "password 认证失败",
        ),
        "rights-refused": (
            (
                "permission denied for",
                r"denied for (?:table|relation|schema|sequence|function|database) ",
            ),
            "permission denied to create",
            ("no pg_hba.conf entry for", ""),
        ),
        "settings-refused": (
            ("invalid value for parameter", r"\bfatal: invalid value for parameter"),
        ),
        "locked": (
            "canceling statement due to lock timeout",
            "could not obtain lock on",
        ),
        "connections-used-up": (
            "too many clients already",
            "connection slots are reserved",
        ),
    },
)
