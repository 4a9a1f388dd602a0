"""A process's files are looked up in its own root."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from engine.cli.common.process_view import ProcessView

CONFINED = "import os, sys; os.chroot(sys.argv[1]); print(flush=True); sys.stdin.read()"


@pytest.mark.skipif(os.geteuid() != 0, reason="chroot needs root")
def test_an_absolute_link_does_not_lead_out_of_a_container(tmp_path):
    root, outside = tmp_path / "root", tmp_path / "outside"
    for file in (root / "run/token", outside):
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text("a")
        file.chmod(0o600)
    (root / "inner").symlink_to("/run")
    (root / "outer").symlink_to(outside)
    argv = [sys.executable, "-c", CONFINED, root]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout.readline()
        view = ProcessView(process.pid)
        assert view.secret_file_problem(Path("/inner/token")) == ""
        assert view.secret_file_problem(Path("/outer")) == "it finds no file /outer"
