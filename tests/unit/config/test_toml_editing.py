"""Commands that edit a user's settings change one value and keep everything else."""

import tomllib
from pathlib import Path

import pytest

from engine.config.discovery.settings_text import is_last_requested_mode, with_alias, with_mode
from engine.config.loader import read_settings
from engine.core.codec import Malformed
from engine.core.io.toml_files import replace_toml, toml_text
from engine.server.nodes.names import resolve_name_conflicts

TEXT = """\
name = 'shop'

  [ automation ]  # agreed with the team
  low = 'ask'     # for now
  medium = 'ask'
  high = 'observe'

[[service]]
  name = 'search'   # the index
  aliases = [
    'es',  # in traces
  ]

# Calls that connect has added
[[call]]
  caller = 'front'
  callee = 'search'

# The front
[[ service ]]
  name = "front"
  calls = [
    'search',  # for every page
  ]
  resource = { type = "compose", service = "search" }

# The worker
[[service]]
name = "worker"
note = '''
[[service]]
name = "search"
'''
calls = { search = "sockets", front = "guess" }

[health]
search = "http://127.0.0.1:9200/"  # the root
front = "http://127.0.0.1:80/"

[resources.search]  # by hand
service = "search"
"""
STYLES = pytest.mark.parametrize(("mark", "end"), [("", "\n"), ("", "\r\n"), ("\ufeff", "\r\n")])


def _styled(text: str, mark: str, end: str) -> str:
    return mark + text.replace("\n", end)


@STYLES
def test_an_alias_is_added_to_a_multi_line_list(mark: str, end: str) -> None:
    wanted = TEXT.replace("traces\n", "traces\n    'find',\n")

    assert with_alias(_styled(TEXT, mark, end), "search", "find") == _styled(wanted, mark, end)


def test_a_first_alias_stays_with_its_service() -> None:
    wanted = TEXT.replace('"search" }\n', '"search" }\n  aliases = ["www"]\n')

    assert with_alias(TEXT, "front", "www") == wanted
    assert with_alias(TEXT, "nobody", "www") is None


@pytest.mark.parametrize("text", ['[[service]]\nname = "a"', 'service = [{ name = "a" }]'])
def test_an_alias_is_added_to_other_forms_of_a_service(text: str) -> None:
    assert tomllib.loads(with_alias(text, "a", "b") or "") == {
        "service": [{"name": "a", "aliases": ["b"]}]
    }


@STYLES
def test_a_service_is_renamed_in_every_reference_and_nowhere_else(mark: str, end: str) -> None:
    wanted = TEXT.replace("'search'", "'search-db1'").replace("search = ", "search-db1 = ")
    wanted = wanted.replace("resources.search", "resources.search-db1")

    assert resolve_name_conflicts(_styled(TEXT, mark, end), "db1", {"search": "web1"}) == _styled(
        wanted, mark, end
    )


@STYLES
def test_the_mode_changes_and_the_comments_stay(mark: str, end: str) -> None:
    edited = with_mode(_styled(TEXT, mark, end), "auto") or ""

    wanted = TEXT.replace("'ask'", "'auto'").replace("'observe'", "'auto'")
    wanted = wanted.replace(
        "# agreed", "# fixes run automatically; other modes: observe, ask # agreed"
    )
    assert edited == _styled(wanted, mark, end)
    assert is_last_requested_mode(edited, "auto")


def test_the_mode_comment_of_an_older_release_is_recognised_and_replaced() -> None:
    modes = 'low = "ask"\nmedium = "ask"\nhigh = "observe"\n'
    old = f"[automation]  # it asks before it does anything; else: observe, auto\n{modes}"

    assert is_last_requested_mode(old, "ask")
    assert with_mode(old, "ask") == old
    edited = with_mode(old, "auto") or ""
    assert edited.startswith("[automation]  # fixes run automatically; other modes: observe, ask\n")
    assert not is_last_requested_mode(edited, "ask")


@pytest.mark.parametrize(
    "text", ['automation = { low = "ask" }', 'automation.low = "ask"\nautomation.high = "ask"\n']
)
def test_the_mode_changes_in_other_forms_of_the_table(text: str) -> None:
    modes = tomllib.loads(with_mode(text, "auto") or "")["automation"]

    assert modes == dict.fromkeys(("low", "medium", "high"), "auto")


@pytest.mark.parametrize(
    ("mark", "encoding"),
    [("", "utf-8"), ("\ufeff", "utf-8"), ("\ufeff", "utf-16-le"), ("\ufeff", "utf-32-le")],
)
def test_a_file_keeps_its_encoding_line_endings_and_permissions(
    tmp_path: Path, mark: str, encoding: str
) -> None:
    file = tmp_path / "settings.toml"
    file.write_bytes(f"{mark}a = 1\r\n".encode(encoding))
    file.chmod(0o600)

    replace_toml(file, f"{toml_text(file)}b = 2\n")

    assert file.read_bytes() == f"{mark}a = 1\r\nb = 2\r\n".encode(encoding)
    assert file.stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize(
    ("url", "fix"),
    [
        ("user:secret@127.0.0.1:5001/healthz", "Use 'http://127.0.0.1:5001/healthz'"),
        ("grpc://127.0.0.1:5001", "must begin with http://, https:// or tcp://"),
        ("tcp://db", "tcp://HOST:PORT"),
        ("http://::1:80/", "http://[::1]:8080"),
    ],
)
def test_a_wrong_health_address_is_reported_with_its_service_and_the_fix(
    tmp_path: Path, url: str, fix: str
) -> None:
    file = tmp_path / "settings.toml"
    file.write_text(f'[[service]]\nname = "pricing"\nhealth = "{url}"\n')

    with pytest.raises(Malformed, match="health of 'pricing'") as raised:
        read_settings(file)

    assert fix in str(raised.value)
    assert "secret" not in str(raised.value)
