"""The shop's name resolution, and the mounts in its directory."""

from pathlib import Path

from chaos.fleet.external_target import process_state
from chaos.fleet.hosts_file import ShopHostsFile
from chaos.fleet.small_disk import mounts_below

MOUNTS = """\
21 1 0:19 / / rw - ext4 /dev/vda rw
40 21 0:30 / /tmp/run/fleet/disk rw,relatime shared:1 - tmpfs small_disk rw
41 40 0:31 / /tmp/run/fleet/disk/deeper rw - tmpfs x rw
42 21 0:32 / /tmp/running rw - tmpfs somebody-else rw
43 21 0:33 / /tmp/a\\040run/disk rw - tmpfs small_disk rw
"""


def test_only_mounts_in_the_directory_are_unmounted_deepest_first() -> None:
    disk = Path("/tmp/run/fleet/disk")

    assert mounts_below(Path("/tmp/run"), MOUNTS) == [disk / "deeper", disk]
    assert mounts_below(disk / "deeper", MOUNTS) == [disk / "deeper"]
    assert mounts_below(Path("/tmp/a run"), MOUNTS) == [Path("/tmp/a run/disk")]
    assert mounts_below(Path("/tmp/other"), MOUNTS) == []


def test_a_name_resolves_until_it_is_removed(tmp_path: Path) -> None:
    writer, reader = ShopHostsFile(tmp_path / "hosts"), ShopHostsFile(tmp_path / "hosts")
    assert reader.address("cart") is None

    writer.write(["cart", "orders"])
    assert reader.address("cart") == "127.0.0.1"

    writer.write(["orders"])
    assert reader.address("cart") is None
    assert reader.address("orders") == "127.0.0.1"


def test_the_process_state_is_read_from_the_kernel() -> None:
    import os

    assert process_state(os.getpid()) == "R"
    assert process_state(1 << 30) == ""
