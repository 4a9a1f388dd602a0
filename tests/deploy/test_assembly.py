"""Cloud assemblies (digest, stack order and validation) and the build ID."""

import io
import json
import subprocess
import tarfile
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engine.core.codec import Malformed
from infra.deploy.assembly import (
    KnownGoodRecord,
    assembly_digest,
    build_of,
    download_known_good,
    stacks_of,
    template_of,
    upload_known_good,
)
from infra.deploy.health.latency import compare_latencies
from infra.deploy.health.suite import DeployCheckFailed
from infra.deploy.run import DeployCheckVerdict
from infra.deploy.source import source_of
from tests.deploy.small import queue, small_assembly


def artifact(*after: str, **properties: object) -> dict[str, Any]:
    return {
        "type": "aws:cloudformation:stack",
        "properties": {"templateFile": "t.json", **properties},
        "dependencies": list(after),
    }


def write(directory: Path, artifacts: object) -> Path:
    (directory / "manifest.json").write_text(json.dumps({"artifacts": artifacts}))
    return directory


def test_stacks_are_ordered_after_their_dependencies(tmp_path: Path) -> None:
    artifacts = {
        "C": artifact("B", "A.assets"),
        "A.assets": {"type": "cdk:asset-manifest"},
        "B": artifact("A", stackName="Named"),
        "A": artifact(terminationProtection=True),
    }

    stacks = stacks_of(write(tmp_path, artifacts))

    assert [stack.name for stack in stacks] == ["A", "Named", "C"]
    assert stacks[2].after == ("Named",)
    assert stacks[0].protected


@pytest.mark.parametrize(
    "artifacts",
    [
        {},
        {"A": artifact("B"), "B": artifact("A")},
        {"A": {"type": "aws:cloudformation:stack"}},
        {"A": 3},
    ],
)
def test_an_invalid_assembly_is_rejected_with_its_name(tmp_path: Path, artifacts: object) -> None:
    with pytest.raises(Malformed):
        stacks_of(write(tmp_path, artifacts))


json_values = st.recursive(
    st.none() | st.booleans() | st.integers() | st.text(max_size=8),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(max_size=8), inner),
    max_leaves=8,
)


@given(json_values)
def test_whatever_a_manifest_holds_it_is_read_or_refused(artifacts: object) -> None:
    import tempfile

    with tempfile.TemporaryDirectory() as name, pytest.raises(Malformed):
        stacks_of(write(Path(name), artifacts))


def test_the_digest_is_over_all_files_but_what_the_cdk_leaves_behind(tmp_path: Path) -> None:
    one = small_assembly(tmp_path / "one", "S", queue("q"))
    two = small_assembly(tmp_path / "two", "S", queue("q"))
    assert assembly_digest(one) == assembly_digest(two)

    (two / "validation-report.json").write_text("{}")
    assert assembly_digest(one) == assembly_digest(two)
    (two / "more").write_text("")
    assert assembly_digest(one) != assembly_digest(two)
    assert template_of(stacks_of(one)[0]) == queue("q")


class Bucket(dict[str, bytes]):
    def put_object(self, **request: Any) -> None:
        self[request["Key"]] = request["Body"]

    def get_object(self, **request: Any) -> dict[str, io.BytesIO]:
        return {"Body": io.BytesIO(self[request["Key"]])}


def test_the_last_good_assembly_is_restored_from_the_account_unchanged(tmp_path: Path) -> None:
    script = tmp_path / "sent" / "asset.1" / "start"
    script.parent.mkdir(parents=True)
    script.write_text("#!/bin/sh")
    script.chmod(0o755)
    bucket, good = Bucket(), KnownGoodRecord(1, assembly_digest(tmp_path / "sent"), "b", 0)
    upload_known_good(bucket, "cdk", "prod", tmp_path / "sent", good)

    download_known_good(bucket, "cdk", "prod", good, tmp_path / "back")

    back = tmp_path / "back" / "asset.1" / "start"
    assert (back.read_text(), back.stat().st_mode) == ("#!/bin/sh", script.stat().st_mode)


@pytest.mark.parametrize(("name", "link"), [("../beside", ""), ("link", "../beside")])
def test_a_stored_assembly_cannot_write_outside_its_directory(
    tmp_path: Path, name: str, link: str
) -> None:
    member, packed = tarfile.TarInfo(name), io.BytesIO()
    member.type, member.linkname = tarfile.SYMTYPE if link else tarfile.REGTYPE, link
    with tarfile.open(fileobj=packed, mode="w:gz") as tar:
        tar.addfile(member)
    bucket = Bucket({"prod/a.tar.gz": packed.getvalue()})

    with pytest.raises(Malformed, match=f"s3://cdk/prod/a.tar.gz: '{name}'"):
        download_known_good(
            bucket, "cdk", "prod", KnownGoodRecord(1, "a", "b", 0), tmp_path / "back"
        )

    assert not any(tmp_path.iterdir())


def test_an_assembly_names_its_build(tmp_path: Path) -> None:
    function = {
        "Type": "AWS::Lambda::Function",
        "Properties": {"Environment": {"Variables": {"BUILD": "4f3efd4"}}},
    }

    named = small_assembly(tmp_path / "named", "S", {"Resources": {"F": function}})
    assert build_of(named) == "4f3efd4"
    assert build_of(small_assembly(tmp_path / "silent", "S", queue("q"))) == ""


# --- what is deployed ------------------------------------------------------------------------------


def test_a_build_names_the_commit_and_whatever_differs_from_it(tmp_path: Path) -> None:
    def git(*words: str) -> None:
        identity = ["-c", "user.name=a", "-c", "user.email=a@b.c"]
        subprocess.run(["git", "-C", str(tmp_path), *identity, *words], check=True)

    assert source_of(tmp_path).build.startswith("files-")
    git("init", "-q")
    (tmp_path / "a.py").write_text("1")
    git("add", "-A")
    git("commit", "-qm", "one")
    clean = source_of(tmp_path)
    assert clean.changed == ()

    builds = {clean.build}
    for content in ("2", "3"):
        (tmp_path / "a.py").write_text(content)
        changed = source_of(tmp_path)
        assert changed.changed == ("a.py",)
        builds.add(changed.build)
    (tmp_path / "new.py").write_text("")
    builds.add(source_of(tmp_path).build)
    assert len(builds) == 4


# --- latency --------------------------------------------------------------------------------------


def test_slower_is_degraded_and_much_slower_is_unhealthy() -> None:
    assert compare_latencies({"http": 150.0}, {}).verdict is DeployCheckVerdict.OK
    assert compare_latencies({"http": 190.0}, {"http": 95.0}).verdict is DeployCheckVerdict.OK, (
        "less than 100 ms"
    )
    assert (
        compare_latencies({"http": 500.0}, {"http": 100.0}).verdict is DeployCheckVerdict.DEGRADED
    )
    with pytest.raises(DeployCheckFailed, match="much slower"):
        compare_latencies({"http": 1700.0}, {"http": 100.0})
    with pytest.raises(DeployCheckFailed, match="above the absolute latency limit"):
        compare_latencies({"http": 5001.0}, {})
