"""An installer is told apart from a login, and from a page about installing."""

import pytest

from engine.checks.sites.error_pages import is_installer

MENU = '<a href="/docs/">Docs</a>' * 20
PASSWORD = '<input type="password" name="secret">'
DATABASE = '<input name="db_host"><input name="db_name">'


def form(title: str, fields: str) -> str:
    return f'<title>{title}</title><form method="post">{fields}</form>'


@pytest.mark.parametrize(
    ("body", "redirected_to", "expected"),
    [
        (form("Installation - Forge", DATABASE + PASSWORD) + MENU, "", True),
        (form("Wolke", '<input name="dbuser"><input name="dbname">' + PASSWORD), "", True),
        (form("Initial setup", PASSWORD), "", True),
        (form("Elija un idioma", "<select name=lang>"), "/install/", True),
        ("<h1>Bienvenue</h1>", "/installation/index.php", True),
        ('<div id="app"></div><script src="/app.js"></script>', "/setup-database", True),
        (form("Sign in", PASSWORD), "/login", False),
        (form("Installation guide", "<input name=q>") + MENU, "/docs/install/", False),
        (form("Solar panel installation", "<input name=email>"), "", False),
        ('<script src="/app.js"></script>', "/blog/how-to-install-a-sink", False),
        (form("SQL admin", '<input name="db">' + PASSWORD), "", False),
    ],
    ids=range(11),
)
def test_an_installer_is_recognised(body: str, redirected_to: str, expected: bool) -> None:
    assert is_installer(body.lower().encode(), redirected_to) is expected
