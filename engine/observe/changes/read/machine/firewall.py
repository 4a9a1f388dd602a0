"""Runs the programs that list the firewall rules of a network namespace."""

from contextlib import suppress
from pathlib import Path

from engine.observe.changes.machine.listings import iptables_chains, iptables_lines, nftables_lines
from engine.observe.host import files, identity
from engine.observe.host.as_user import SYSTEM_PATH
from engine.observe.host.effects import ProgramTest
from engine.observe.host.local import HOST
from engine.observe.host.netlink import nftables_generation
from engine.observe.host.processes import proc_text
from engine.observe.host.readings import is_real

TOOL_TIMEOUT_S = 2.0


def program_output(pid: int, *argv: str) -> str | None:
    """Return what a program prints in the network namespace of ``pid``, or None if it is missing or fails.

    0 stands for this process's namespace.
    """
    if _find_program(argv[0]):
        command = ["nsenter", "-n", "-t", str(pid), *argv] if pid else argv
        with suppress(OSError):
            result = HOST.run(
                ProgramTest.SYSTEM_QUERY,
                command,
                TOOL_TIMEOUT_S,
                variables={"PATH": _search_path()},
            )
            if result.returncode == 0:
                return result.stdout.decode(errors="replace")
    return None


def iptables_program(version: int, variant: str) -> str:
    """Return the iptables program of the variant ``nft`` or ``legacy``, by its plain name if that is the default."""
    program = "iptables" if version == 4 else "ip6tables"
    default = _find_program(program)
    is_default = default is not None and ("nft" in Path(files.real_path(default)).name) == (
        variant == "nft"
    )
    return program if is_default else f"{program}-{variant}"


def has_program(name: str) -> bool:
    """Check whether a firewall's program is installed."""
    return _find_program(name) is not None


def would_load_nftables() -> bool:
    """Check whether nf_tables is a module that is not loaded, in which case it has no rules."""
    modules = Path("/lib/modules", identity.uname().release, "kernel/net/netfilter")
    return not files.exists("/sys/module/nf_tables") and any(files.glob(modules / "nf_tables.ko*"))


def has_legacy_tables(pid: int, version: int) -> bool:
    """Check whether the legacy iptables have any table. Listing them otherwise would load their modules."""
    name = "ip_tables_names" if version == 4 else "ip6_tables_names"
    return bool(proc_text(pid or "self", f"net/{name}"))


def firewall_version() -> int | None:
    """Return a number that changes with this machine's rules, or None if only a listing shows that."""
    if is_real() and not (would_load_nftables() or any(has_legacy_tables(0, it) for it in (4, 6))):
        with suppress(OSError):
            return nftables_generation()
    return None


def firewall_lines() -> list[str] | None:
    """Return the administrator's rules on this machine, or None if they cannot all be listed."""
    has_nft = _find_program("nft") is not None
    if not identity.is_root() or not (has_nft or _find_program("iptables-save")):
        return None
    lines: list[str] = []
    chains: set[str] = set()
    may_list_nftables = not would_load_nftables()
    for version, family in ((4, "ip"), (6, "ip6")):
        used = {"nft": may_list_nftables, "legacy": has_legacy_tables(0, version)}
        for variant in filter(used.get, used):
            program = iptables_program(version, variant)
            if not _find_program(f"{program}-save"):
                continue
            if (dump := program_output(0, f"{program}-save")) is None:
                return None
            lines += (f"{program} -t {it}" for it in iptables_lines(dump))
            chains.update(iptables_chains(dump, family) if variant == "nft" else ())
    if has_nft and may_list_nftables:
        # These options leave out the counters and the elements of named sets.
        if (listing := program_output(0, "nft", "-s", "-t", "list", "ruleset")) is None:
            return None
        lines += (f"nft {it}" for it in nftables_lines(listing, chains))
    return lines


def _search_path() -> str:
    return f"{SYSTEM_PATH}:{identity.own_variable('PATH', SYSTEM_PATH)}"


def _find_program(name: str) -> Path | None:
    found = files.which(name, _search_path())
    return Path(found) if found else None
