"""An installer is told apart from a login, and from a page about installing."""

import pytest

from engine.observe.checks.sites.error_pages import is_installer, resembles_installer

MENU = '<a href="/docs/">Docs</a>' * 20
PASSWORD = '<input type="password" name="secret">'
DATABASE = '<input name="db_host"><input name="db_name">'


def form(title: str, fields: str) -> str:
    return f'<title>{title}</title><form method="post">{fields}</form>'


@pytest.mark.parametrize(
    ("body", "redirected_to", "expected"),
    [
        (form("Installation - Forge", DATABASE + PASSWORD) + MENU, "", "is"),
        (form("Wolke", '<input name="dbuser"><input name="dbname">' + PASSWORD), "", "is"),
        (form("Initial setup", PASSWORD), "", "resembles"),
        (form("Elija un idioma", "<select name=lang>"), "/install/", "resembles"),
        ("<h1>Bienvenue</h1>", "/installation/index.php", "is"),
        ('<div id="app"></div><script src="/app.js"></script>', "/setup-database", "resembles"),
        (form("Sign in", PASSWORD), "/login", ""),
        (form("Installation guide", "<input name=q>") + MENU, "/docs/install/", ""),
        (form("Solar panel installation", "<input name=email>"), "", ""),
        ('<script src="/app.js"></script>', "/blog/how-to-install-a-sink", ""),
        (form("SQL admin", '<input name="db">' + PASSWORD), "", ""),
        (form("Tax Wizard - Login", PASSWORD), "", ""),
        (form("Solar Installation Portal", PASSWORD), "", "resembles"),
        ('<script src="/app.js"></script>', "/account/mfa-setup", "resembles"),
        ('<script src="/app.js"></script>', "/admin/auth/register-admin", "resembles"),
        ("<title>Stats &rsaquo; Installation</title><a href=?step=2>Next</a>", "", "resembles"),
        ('<script defer src="/dist/core-install.js?v=1"></script>', "", "resembles"),
        ('<p>Please <a href="/w/mw-config/index.php">set up the wiki</a>', "", "resembles"),
    ],
    ids=range(18),
)
def test_an_installer_is_recognised(body: str, redirected_to: str, expected: str) -> None:
    page = body.lower().encode(), redirected_to
    found = "is" if is_installer(*page) else "resembles" if resembles_installer(*page) else ""
    assert found == expected
