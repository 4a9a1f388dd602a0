"""Recognition of client errors: cancelled calls and rejected requests. No I/O.

Like a 404, these do not count against the callee. They are recognized from the error text, which
may be an exception type, a database state code or a message.
"""

import re

_CLIENT_ERROR_TYPE = re.compile(
    # Cancellation. .NET and browsers report timeouts this way too; those show as slow calls.
    r"cancel|^abort(?:ed|err|error)?$|clientabort|erraborted$|^interruptedexception$"
    # A row or condition that a data store rejects.
    r"|constraint|integrity(?:error|violation)|duplicate(?:key|entry|record)|notunique|conditionalcheckfailed"
    r"|(?:unique|null|key|check|exclusion)violation"
)
_TIMED_OUT = re.compile(r"time(?:d )?out|deadline|querycancel")
"""Cancellations caused by a timeout, including a database's statement timeout, are real failures."""
_SQL_STATE = re.compile(r"(?:02|22|23|28|40|42|44|45|P0)[0-9A-Z]{3}")
"""SQLSTATE classes (SQL:2016, PostgreSQL) that are client errors, like their gRPC equivalents.

They are: no data, invalid data, constraint violation, authorization, rollback, invalid statement
and errors raised by procedures.
"""
_NUMBERS = frozenset(
    ["1048", "1062", "1451", "1452", "515", "547", "2601", "2627", "11000", "ORA-00001"]
)
"""Constraint violation codes of MySQL, SQL Server, MongoDB and Oracle."""
_SENTENCE = re.compile(
    r"\bcontext cancell?ed$|^cancell?ed$"
    r"|^(?:(?:the|this|a) )?(?:user|operation|request|call|task) (?:was )?(?:cancell?ed|aborted)\b"
    r"|\bviolates (?:unique|foreign key|not-null|check|exclusion) constraint\b"
    r"|\bunique constraint failed\b|^duplicate (?:key|entry)\b"
)
MAX_MESSAGE_CHARACTERS = 512
"""Maximum number of characters of an error message that are examined."""


def is_client_error(error: str) -> bool:
    """Check whether an exception type or database state code is a client error."""
    if _SQL_STATE.fullmatch(error) or error in _NUMBERS:
        return True
    plain = error.rpartition(".")[2].lower().replace("_", "").replace(" ", "")
    return _CLIENT_ERROR_TYPE.search(plain) is not None and _TIMED_OUT.search(plain) is None


def is_client_error_message(message: str) -> bool:
    """Check whether an error message, such as ``UniqueViolation: duplicate key``, is a client error."""
    kind, sign, _ = message[:MAX_MESSAGE_CHARACTERS].partition(": ")
    if sign and " " not in kind and is_client_error(kind):
        return True
    lowered = message[:MAX_MESSAGE_CHARACTERS].strip().lower()
    return _SENTENCE.search(lowered) is not None and _TIMED_OUT.search(lowered) is None
