"""The files that count as expiring are those that the real logrotate deletes."""

import subprocess

import pytest

from engine.observe.checks.host.read.rotation import read_policies
from engine.observe.checks.host.rotation import expiring_copy_of

SUFFIXES = (
    ".0",
    ".1",
    ".2",
    ".9",
    ".2.gz",
    ".9.gz",
    ".2.bz2",
    "-20200101",
    "-20200102.gz",
    ".2020-01-01",
)


@pytest.mark.programs("logrotate")
@pytest.mark.parametrize(
    "options",
    [
        "",
        "nocompress",
        "delaycompress",
        "nocompress\nstart 0\nrotate = 4",
        "olddir old",
        "compressext .bz2",
        "dateext\nrotate 1",
        "nocompress\ndateext\ndateformat .%Y-%m-%d\nrotate 1",
        "postrotate\nf() {\nrotate 20\n}\nendscript",
    ],
)
def test_the_prediction_matches_logrotate(tmp_path, options):
    for name in ("conf.d", "my logs", "my logs/old"):
        (tmp_path / name).mkdir(mode=0o755)
    logs, main = tmp_path / "my logs", tmp_path / "main.conf"
    for file, text in {
        main: f"# Defaults\nrotate 3\ncompress\ninclude {tmp_path}/conf.d\nrotate 20\n",
        tmp_path / "conf.d/app": f'"{logs}/none"\n"{logs}/a*.log"\n{{\nmissingok\n{options}\n}}\n',
        tmp_path / "conf.d/b.disabled": f'"{logs}/b.log" {{\n}}\n',
    }.items():
        file.write_text(text)
        file.chmod(0o644)
    files = [logs / f"{name}.log{it}" for name in ("a", "b", "old/a") for it in SUFFIXES]
    for it in files:
        it.write_text(str(it))
    policies = read_policies(str(main))
    for _ in range(1 if "dateext" in options else 6):
        for name in ("a.log", "b.log"):
            (logs / name).write_text("a line")
        subprocess.run(["logrotate", "-f", "-s", tmp_path / "state", main], check=True)
    left = {it.read_bytes() for it in logs.rglob("*.log*")}
    deleted = [it for it in files if bytes(it) not in left]
    assert deleted
    assert [it for it in files if expiring_copy_of(str(it), policies)] == deleted


def test_a_configuration_that_includes_itself_ends(tmp_path):
    (tmp_path / "main").write_text(f"include {tmp_path}\n" * 20 + '"/unclosed {\n')
    assert read_policies(str(tmp_path / "main")) == []
