"""The checks that node_exporter feeds. No I/O."""

import re
from collections.abc import Iterable, Iterator, Sequence

from msgspec.structs import replace

from engine.observe.checks.host import clock, disks, load, memory, tables
from engine.observe.checks.host.disks import DiskEvaluator, Filesystem, Mount
from engine.observe.checks.host.lasting import LastingFindings
from engine.observe.checks.host.load import LoadReading, Pressure, load_findings
from engine.observe.checks.host.memory import MemoryReading, memory_findings
from engine.observe.checks.host.tables import TableUsage, table_findings
from engine.observe.checks.model import CheckedObject, CheckFinding
from engine.observe.telemetry.metric_conventions import any_of
from engine.observe.telemetry.promql import labels
from engine.observe.telemetry.promql.answers import Labels, Sample
from engine.observe.telemetry.promql.exporters.base import (
    ExporterChecks,
    FleetView,
    ObjectReading,
    either,
    formula,
    readings_by,
)
from engine.observe.telemetry.promql.naming import first_value, short_host, store_kind

CRITICAL_MS, WARNING_MS = 15_000, 300_000
"""How long a shortage of memory or CPU must last, as in the direct checks."""
_STORES_DATA = 'fstype!~"tmpfs|ramfs|squashfs|overlay|iso9660|nsfs|erofs|fuse.lxcfs|autofs"'
_SHARED_PATH = any_of(lambda it: it.shared_paths, r"/|/var|/var/lib|/var/lib/containerd")
"""Filesystems that all services of a machine write to."""
_DATA_PATH = re.compile(r"/(?:mnt/|srv/|var/lib/)?(?:data|db)\w*|/srv")
_KERNEL_TABLES = (
    ("conntrack", "tracked connections", "node_nf_conntrack_entries",
     "node_nf_conntrack_entries_limit", "conntrack -S"),
    ("files", "open files", "node_filefd_allocated", "node_filefd_maximum",
     "cat /proc/sys/fs/file-nr"),
)  # fmt: skip


def machine_names(fleet: FleetView, row: Labels) -> list[str]:
    """Return the names of the machine that a node_exporter's series is about, best first."""
    instance = row.get("instance", "")
    facts = [
        it
        for it in fleet.inventory.rows.get("node_uname_info", ())
        if it.get("instance") == instance
    ]
    names = (*(first_value(it, labels.NODE) for it in (row, *facts)), instance)
    return list(dict.fromkeys(short_host(it) for it in names if it))


def disk_signals(free: str, size: str, inodes_free: str, inodes: str, also: str) -> dict[str, str]:
    """Return the signals of the filesystems that are half full, where the first forecast begins."""
    notable = either(
        formula("{} / {} <= 0.5", free, size), formula("{} / {} <= 0.5", inodes_free, inodes), also
    )
    signals = {"free": free, "size": size, "inodes_free": inodes_free, "inodes": inodes}
    return {name: formula("{} and {}", it, notable) for name, it in signals.items()}


def filesystem_of(mount: Mount, reading: ObjectReading, writers: Iterable[str]) -> Filesystem:
    """Return the filesystem that the results of ``disk_signals`` describe."""
    values = reading.values
    return Filesystem(
        mount=mount,
        total_bytes=int(values.get("size", 0)) if "free" in values else 0,
        free_bytes=int(values.get("free", 0)),
        total_inodes=int(values.get("inodes", 0)) if "inodes_free" in values else 0,
        free_inodes=int(values.get("inodes_free", 0)),
        writers=tuple(sorted(writers)),
    )


def _on_machine(finding: CheckFinding, machine: str) -> CheckFinding:
    """Add the machine's name to a finding, which a direct check would report on that machine."""
    about = CheckedObject(finding.object.kind, f"{machine}:{finding.object.name}")
    summary = f"On {machine}: {finding.summary.strip()}"
    return replace(finding, object=about, summary=summary)


class NodeChecks(ExporterChecks):
    """The filesystems, memory, load, kernel tables and clocks of machines."""

    name = "node_exporter"
    anchors = (
        "node_filesystem_avail_bytes", "node_filesystem_avail", "node_memory_MemAvailable_bytes",
        "node_memory_MemAvailable", "node_load1", "node_uname_info",
    )  # fmt: skip
    checks = (
        *disks.CHECKS, memory.HOST, load.OVERLOADED, load.IO_PRESSURE, load.STEAL,
        tables.KERNEL_TABLE, clock.CLOCK,
    )  # fmt: skip

    def __init__(self, fleet: FleetView) -> None:
        super().__init__(fleet)
        self._disks = DiskEvaluator()
        self._frozen = set[str]()
        self._lasting = LastingFindings(CRITICAL_MS, WARNING_MS)
        self._names: dict[str, list[str]] = {}

    def signals(self) -> dict[str, str]:
        """Return the signals of the filesystems and machines that are close to a threshold."""
        machine = ("instance", *self.fleet.inventory.present(self.anchors, labels.NODE))
        by, by_mount = self._by(*machine), self._by(*machine, "device", "mountpoint", "fstype")

        def mounts(name: str) -> str:
            return self._last(by_mount, f"{name}_bytes", name, where=_STORES_DATA)

        read_only = formula("{} == 1", mounts("node_filesystem_readonly"))
        earlier = f"max by {by_mount} (node_filesystem_readonly offset 10m)"
        parts = ("avail", "size", "files_free", "files")
        free, size, inodes_free, inodes = (mounts(f"node_filesystem_{it}") for it in parts)
        found = disk_signals(free, size, inodes_free, inodes, read_only)
        found["read_only"] = read_only
        found["frozen"] = formula("{} and {} == 0", read_only, earlier)
        for name, _, used, limit, _ in _KERNEL_TABLES:
            pair = self._last(by, used), self._last(by, limit)
            found[name] = formula("{0} and {0} / {1} >= 0.8", *pair)
            found[f"{name}_limit"] = formula("{1} and {0} / {1} >= 0.8", *pair)
        return found | self._load_signals(by)

    def _load_signals(self, by: str) -> dict[str, str]:
        available, total = (
            self._last(by, f"node_memory_{it}_bytes", f"node_memory_{it}")
            for it in ("MemAvailable", "MemTotal")
        )
        cpu = ("node_cpu_seconds_total", "node_cpu")
        cores = self._last(by, *cpu, where='mode="idle"', combine="count")
        load_1 = self._last(by, "node_load1")
        is_low = formula("{} / {} < 0.05", available, total)
        is_busy = formula("{} / {} >= 4", load_1, cores)
        stalled = {
            it: self._rate(by, f"node_pressure_{it}_seconds_total")
            for it in ("memory_stalled", "cpu_waiting", "io_stalled")
        }
        gated = {
            "available": (available, is_low),
            "total": (total, is_low),
            "memory_stalled": (stalled["memory_stalled"], is_low),
            "cores": (cores, is_busy),
            "load_1": (load_1, is_busy),
            "load_15": (self._last(by, "node_load15"), is_busy),
            "cpu_waiting": (stalled["cpu_waiting"], is_busy),
        }
        synchronised = self._last(by, "node_timex_sync_status")
        return {name: formula("{} and {}", *it) for name, it in gated.items()} | {
            "io_stalled": formula("{} >= 0.2", stalled["io_stalled"]),
            "steal": formula(
                "{} >= 0.3", self._rate(by, *cpu, where='mode="steal"', combine="avg")
            ),
            "unsynchronised": formula(
                "{} == 0 and max by {} (node_timex_sync_status offset 1h) == 1", synchronised, by
            ),
        }

    def evaluate(self, samples: Sequence[Sample], now_ms: int) -> Iterator[CheckFinding]:
        """Yield the findings of all machines."""
        kept = (it for it in samples if not self.fleet.namer.objection(it.labels))
        found = readings_by(kept, lambda it: (it.get("instance", ""), it.get("mountpoint", "")))
        yield from self._disk_findings([it for key, it in found.items() if key[1]], now_ms)
        current = [
            replace(
                _on_machine(finding, self._machine(it.labels)[0]),
                affected=tuple(sorted(self._residents(it.labels))),
            )
            for key, it in found.items()
            if not key[1]
            for finding in _machine_findings(it.values, now_ms)
        ]
        yield from self._lasting.apply(current, now_ms, once=False)

    def _machine(self, row: Labels) -> list[str]:
        instance = row.get("instance", "")
        if instance not in self._names:
            if len(self._names) >= len(self.fleet.residents) + 10_000:
                self._names.clear()
            self._names[instance] = machine_names(self.fleet, row) or ["a machine"]
        return self._names[instance]

    def _residents(self, row: Labels) -> set[str]:
        return {it for name in self._machine(row) for it in self.fleet.residents.get(name, ())}

    def _disk_findings(
        self, readings: Sequence[ObjectReading], now_ms: int
    ) -> Iterator[CheckFinding]:
        filesystems, machines, frozen = list[Filesystem](), dict[str, str](), set[str]()
        # A filesystem with several mounts is reported once, under its shortest path.
        for it in sorted(readings, key=lambda it: len(it.labels["mountpoint"])):
            row, path = it.labels, it.labels["mountpoint"]
            device = f"{row.get('instance', '')} {row.get('device', path)}"
            if device in machines:
                continue
            machines[device] = self._machine(row)[0]
            is_read_only = "read_only" in it.values
            if is_read_only and ("frozen" in it.values or device in self._frozen):
                frozen.add(device)
            is_writable = device in frozen or not is_read_only
            mount = Mount(device, path, row.get("fstype", ""), is_writable, device in frozen)
            filesystems.append(filesystem_of(mount, it, self._writers(row, path)))
        self._frozen = frozen
        for disk, finding in self._disks.evaluate(filesystems, now_ms):
            yield _on_machine(finding, machines[disk.mount.device])

    def _writers(self, row: Labels, path: str) -> Iterable[str]:
        """Return the services that probably write to a filesystem, judging by its path and machine."""
        namer, residents = self.fleet.namer, self._residents(row)
        if "backup" in path:
            return ()
        if kind := store_kind(path):
            own = [it for it in residents if namer.kinds.get(it) == kind]
            return own or filter(None, [namer.only_store(kind)])
        if named := residents.intersection(path.split("/")):
            return named
        if _SHARED_PATH.fullmatch(path):
            return residents
        stores = residents & namer.kinds.keys()
        return (stores or residents) if _DATA_PATH.fullmatch(path) else ()


def _machine_findings(values: dict[str, float], now_ms: int) -> Iterator[CheckFinding]:
    def pressure(name: str) -> Pressure:
        return Pressure(100 * values.get(name, 0), 100 * values.get(name, 0))

    if {"available", "total"} <= values.keys():
        yield from memory_findings(
            MemoryReading(
                total_bytes=int(values["total"]),
                available_bytes=int(values["available"]),
                pressure=pressure("memory_stalled"),
            )
        )
    yield from load_findings(
        LoadReading(
            cores=int(values.get("cores", 1)),
            load_1_min=values.get("load_1", 0),
            load_15_min=values.get("load_15", 0),
            cpu=pressure("cpu_waiting"),
            has_pressure="cpu_waiting" in values,
            io=pressure("io_stalled"),
            steal_share=values.get("steal", 0),
        )
    )
    yield from table_findings(
        TableUsage(
            check=tables.KERNEL_TABLE.id,
            name=name,
            entries=entries,
            used=int(values[name]),
            limit=int(values.get(f"{name}_limit", 0)),
            command=command,
        )
        for name, entries, _, _, command in _KERNEL_TABLES
        if name in values
    )
    if "unsynchronised" in values:
        yield from clock.ClockEvaluator().evaluate(
            clock.ClockReading(now_ms, 0, is_synchronised=False, has_time_service=True), once=True
        )
