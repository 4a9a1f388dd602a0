"""Classification of ``kubectl`` errors. No I/O."""

import re

_LOGIN = (
    r"unauthorized|must be logged in|provide credentials|getting credentials|expired certificate"
    r"|token (has|is) expired|certificate has expired(?! or)|refresh token|invalid_grant"
)
"""Authentication errors from the API server and from credential plugins."""
_EXPLANATIONS = (
    (_LOGIN, "the login has expired"),
    (r"too many requests|try again later", "the API server is overloaded"),
    (
        r"refused|did not answer|no such host|no route|timeout|timed out|unable to connect|unreachable|reset by|EOF",
        "the API server is not responding",
    ),
)
"""Patterns in the errors of ``kubectl`` and its client library, each with an actionable explanation."""
_TOO_OLD = re.compile(r"continue (parameter|token)|too old", re.IGNORECASE)


def explain_failure(stderr: str) -> str:
    """Return why the cluster's state is unknown, based on the error output of ``kubectl``."""
    found = (meant for words, meant in _EXPLANATIONS if re.search(words, stderr, re.IGNORECASE))
    return f"cannot read the cluster's state: {next(found, 'kubectl failed')}; {stderr}"


def needs_login(stderr: str) -> bool:
    """Check whether an error means that the user must log in again."""
    return re.search(_LOGIN, stderr, re.IGNORECASE) is not None


def is_list_expired(errors: str) -> bool:
    """Check whether a paginated list failed because its continue token expired."""
    return bool(_TOO_OLD.search(errors))
