"""The revert of a GitOps change, on a real git repository and a stand-in for the forges' APIs."""

import json
import os
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest
from msgspec.structs import replace

from engine.cli import CommandError
from engine.cli.change.revert import prepare_revert
from engine.observe.changes.revert.forges import RevertError, forge_for
from engine.outputs.summary.change_text import undo_advice
from engine.stream.changes import ShownChange, ShownOwner

URL = "https://github.com/acme/deploy.git"


class Repository:
    """A repository in which one sync deployed a bad commit and another application's commit."""

    def __init__(self, directory):
        self.directory = directory
        directory.mkdir()
        self.git("init", "--initial-branch=main")
        previous = self.commit("web/image", "1")
        self.commit("web/image", "bad")
        revision = self.commit("other/image", "2")
        self.commit("README", "later")
        owner = ShownOwner(
            tool="argo-cd",
            name="store",
            repository=URL,
            path="web",
            revision=revision,
            previous=previous,
        )
        self.change = ShownChange(id="ab" * 32, service="web", kind="release", at_ms=1, owner=owner)

    def git(self, *argv):
        identity = ("-c", "user.name=Ana", "-c", "user.email=ana@example.test")
        return subprocess.check_output(
            ("git", *identity, *argv), cwd=self.directory, text=True
        ).strip()

    def commit(self, name, text):
        (self.directory / name).parent.mkdir(exist_ok=True)
        (self.directory / name).write_text(f"{text}\n")
        self.git("add", name)
        self.git("commit", "-m", f"Set {name} to {text}")
        return self.git("rev-parse", "HEAD")

    def with_owner(self, **fields):
        return replace(self.change, owner=replace(self.change.owner, **fields))


@pytest.fixture
def repository(tmp_path, monkeypatch):
    for name in [it for it in os.environ if it.startswith(("GH_", "GIT", "CI_"))]:
        monkeypatch.delenv(name)
    urls = (URL, URL.replace("github", "gitlab"))
    aliases = "".join(f"insteadOf = {it}\n" for it in urls)
    (tmp_path / "gitconfig").write_text(f'[url "{tmp_path}/remote"]\n{aliases}')
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", str(tmp_path / "gitconfig"))
    monkeypatch.setenv("GIT_ALLOW_PROTOCOL", "file")
    monkeypatch.chdir(tmp_path)
    return Repository(tmp_path / "remote")


@pytest.fixture
def opened(monkeypatch):
    """Serve both APIs, and yield the path and the body of each pull request that is opened."""
    found = []
    link = dict.fromkeys(("html_url", "web_url"), "https://forge.test/1")

    class Api(BaseHTTPRequestHandler):
        def do_GET(self):
            self.answer([link] * len(found))

        def do_POST(self):
            found.append(
                (self.path, json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
            )
            self.answer(link)

        def answer(self, body):
            self.send_response(200 if self.headers["Authorization"] == "Bearer right" else 401)
            self.end_headers()
            self.wfile.write(json.dumps(body).encode())

    with HTTPServer(("127.0.0.1", 0), Api) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        for name in ("GITHUB_API_URL", "CI_API_V4_URL"):
            monkeypatch.setenv(name, f"http://127.0.0.1:{server.server_port}")
        monkeypatch.setenv("no_proxy", "127.0.0.1")
        yield found
        server.shutdown()


def test_without_a_token_the_patch_reverts_only_the_applications_commit(repository, tmp_path):
    assert undo_advice(repository.change).endswith("change undo abababab")

    message = prepare_revert(repository.change, None, None)

    assert message.endswith(f"git am {tmp_path}/revert-abababab.patch")
    with pytest.raises(CommandError, match="already exists"):
        prepare_revert(repository.change, None, None)
    repository.git("am", "../revert-abababab.patch")
    assert repository.git("show", "HEAD:web/image", "HEAD:other/image").split() == ["1", "2"]
    with pytest.raises(CommandError, match="already reverted on main"):
        prepare_revert(repository.change, None, None)


@pytest.mark.parametrize(
    ("host", "path", "branch_key", "base_key"),
    [
        ("github", "/repos/acme/deploy/pulls", "head", "base"),
        ("gitlab", "/projects/acme%2Fdeploy/merge_requests", "source_branch", "target_branch"),
    ],
)
def test_a_token_opens_one_pull_request_from_a_new_branch(
    repository, opened, tmp_path, host, path, branch_key, base_key
):
    change, main = (
        repository.with_owner(repository=f"git@{host}.com:acme/deploy.git"),
        repository.git("rev-parse", "main"),
    )
    (tmp_path / "token").write_text("right\n")

    assert prepare_revert(change, None, tmp_path / "token").endswith("https://forge.test/1")

    ((sent_to, body),) = opened
    branch = body[branch_key]
    pushed = repository.git("rev-parse", branch)
    assert (sent_to, body[base_key], repository.git("show", f"{branch}:web/image")) == (
        path,
        "main",
        "1",
    )
    assert repository.git("rev-parse", "main") == main
    repository.commit("README", "even later")
    prepare_revert(change, None, tmp_path / "token")
    assert (len(opened), repository.git("rev-parse", branch)) == (1, pushed)


def test_a_rejected_token_is_explained_and_not_shown(repository, opened, monkeypatch, tmp_path):
    monkeypatch.setenv("GITHUB_TOKEN", "hunter2")
    assert "git am" in prepare_revert(repository.change, tmp_path / "only.patch", None)

    with pytest.raises(CommandError, match=r"HTTP 401.*is pushed") as raised:
        prepare_revert(repository.change, None, None)

    assert "hunter2" not in str(raised.value)
    assert not opened


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"branch": "v1.2"}, "follows v1.2, which is not a branch"),
        ({"revision": "0" * 40}, "is not on the branch main"),
        ({"revision": "--help"}, "not the id of a commit"),
        ({"repository": "/srv/deploy"}, "not the URL of a remote"),
    ],
)
def test_a_source_that_cannot_be_reverted_is_explained(repository, fields, message):
    with pytest.raises(CommandError, match=message):
        prepare_revert(repository.with_owner(**fields), None, None)


def test_a_later_edit_is_not_overwritten(repository):
    repository.commit("web/image", "fixed")
    with pytest.raises(CommandError, match="later commits on main conflict"):
        prepare_revert(repository.change, None, None)


def test_a_token_is_used_only_for_its_own_host():
    elsewhere, tokens = (
        "https://git.example.test/acme/deploy",
        {"GH_TOKEN": "a", "GITLAB_TOKEN": "b"},
    )
    assert forge_for(elsewhere, tokens) is None
    assert forge_for(URL, tokens | {"GH_HOST": "git.example.test"}) is None
    own = forge_for(elsewhere, tokens | {"GH_HOST": "git.example.test"})
    assert (own.api_url, own.token) == ("https://git.example.test/api/v3", "a")
    with pytest.raises(RevertError, match="set GH_HOST or GITLAB_HOST"):
        forge_for(elsewhere, {}, "from-a-file")
