"""This machine's network addresses, read from the kernel's table."""

from pathlib import Path

from engine.core.net.local_addresses import addresses_in, own_addresses

TABLE = """Main:
  +-- 0.0.0.0/0 3 0 5
     |-- 0.0.0.0
        /0 universe UNICAST
     +-- 10.0.0.0/24 2 0 2
        |-- 10.0.0.0
           /24 link UNICAST
        |-- 10.0.0.5
           /32 host LOCAL
        |-- 10.0.0.255
           /32 link BROADCAST
     |-- 127.0.0.1
        /32 host LOCAL
Local:
        |-- 10.0.0.5
           /32 host LOCAL
        |-- 172.17.0.1
           /32 host LOCAL
"""


def test_local_addresses_are_listed_once_and_without_loopback() -> None:
    assert addresses_in(TABLE) == ["10.0.0.5", "172.17.0.1"]


def test_a_system_without_the_kernel_table_has_no_addresses(tmp_path: Path) -> None:
    assert own_addresses(tmp_path / "none") == []
