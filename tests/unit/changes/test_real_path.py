"""A path that a script names must not make the whole reading fail."""

import os

from engine.observe.changes.read.files import real_path


def test_a_link_is_resolved(tmp_path):
    (tmp_path / "current").symlink_to("release")

    assert real_path(tmp_path / "current") == str(tmp_path.resolve() / "release")


def test_a_link_that_only_root_may_read_stays_as_it_is(tmp_path, monkeypatch):
    def deny(path):
        raise PermissionError(path)

    (link := tmp_path.resolve() / "exe").symlink_to("init")
    monkeypatch.setattr(os, "readlink", deny)

    assert real_path(link) == str(link)
