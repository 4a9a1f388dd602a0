"""A simulated shop to inject faults into, whose time advances only when a caller waits."""

from dataclasses import dataclass, field, replace

from chaos.faults.toxics import Toxic
from engine.core.types import InstanceId

QUESTIONS = 30
BAD = {"1.1.0"}
BAD_SETTINGS = {"r3"}
LEAK_A_SECOND = {"1.3.0": 5}


@dataclass
class Service:
    run: InstanceId
    alive: bool = True
    halted: bool = False
    percent: int = 100
    files: int = 256
    named: bool = True
    runs: int = 1
    log: list[str] = field(default_factory=list)


class VirtualFaultTarget:
    def __init__(self, *names: str) -> None:
        self.now_s = 100.0
        self.services = {name: Service(InstanceId(10, 1, "1.0.0")) for name in names}
        self.links: dict[tuple[str, str], dict[str, Toxic]] = {}
        self.rate = self.memory_mb = 0
        self.dropped: list[str] = []
        self.full = False
        self.settings = dict.fromkeys(names, "r1")
        self.sessions: set[str] = set()
        self.cache_full = False
        self.provider_ms: dict[str, int] = {}
        self.retries: dict[str, int] = {}
        self.flooded: set[str] = set()
        self.halted_runs: set[tuple[str, int]] = set()

    # --- processes --------------------------------------------------------------------------------

    def process_instance(self, service: str) -> InstanceId | None:
        return self.services[service].run

    def exists(self, service: str, release: str | None = None) -> bool:
        return service in self.services

    async def healthy(self, service: str) -> bool:
        it = self.services[service]
        self.now_s += 0.001 if it.percent == 100 else 0.5
        return it.alive and not it.halted and it.files > 3

    async def kill(self, service: str) -> tuple[InstanceId, bool] | None:
        self.services[service].alive = False
        return self.services[service].run, True

    async def revive(self, service: str) -> bool:
        if not await self.healthy(service):
            self._start(service, self.services[service].run.release)
        return True

    async def deploy(
        self, service: str, release: str, instead_of: InstanceId | None = None
    ) -> bool:
        if instead_of not in (None, self.services[service].run):
            return False
        self._start(service, release)
        return True

    def _start(self, service: str, release: str) -> None:
        it = self.services[service]
        process_instance = InstanceId(it.run.pid + 1, int(self.now_s), release)
        self.services[service] = replace(
            it, run=process_instance, alive=True, halted=False, files=256
        )

    async def failing(self, service: str) -> tuple[int, int]:
        bad = self.services[service].run.release in BAD or self.settings[service] in BAD_SETTINGS
        return (QUESTIONS // 3 if bad else 0), QUESTIONS

    def open_files(self, service: str) -> int | None:
        process_instance = self.services[service].run
        return 20 + int(
            LEAK_A_SECOND.get(process_instance.release, 0)
            * (self.now_s - process_instance.started_ms)
        )

    async def wait(self, seconds: float) -> None:
        self.now_s += seconds

    def monotonic_ns(self) -> int:
        return int(self.now_s * 1e9)

    # --- environment ------------------------------------------------------------------------------

    def halt(self, service: str, *, on: bool) -> None:
        self.services[service].halted = on

    def halted(self, service: str) -> bool:
        return self.services[service].halted

    async def run_several(self, service: str, runs: int) -> bool:
        self.services[service].runs = runs
        return True

    def halt_run(self, service: str, number: int, *, on: bool) -> None:
        self.halted_runs = {(service, number)} if on else set()

    def halted_run(self, service: str, number: int) -> bool:
        return (service, number) in self.halted_runs

    def starve(self, service: str, percent: int) -> None:
        self.services[service].percent = percent

    def starved(self, service: str) -> bool:
        return self.services[service].percent < 100

    def limit_files(self, service: str, max_files: int) -> None:
        self.services[service].files = max_files or 256

    def bound_memory(self, service: str, megabytes: int) -> None:
        self.memory_mb = megabytes

    def killed_for_memory(self) -> bool:
        return self.memory_mb > 0

    async def fill_disk(self) -> None:
        self.full = True

    async def disk_is_full(self) -> bool:
        return self.full

    async def empty_disk(self) -> None:
        self.full = False

    def has_link(self, caller: str, service: str) -> bool:
        return True

    async def put_on(self, caller: str, service: str, toxic: Toxic) -> None:
        self.links.setdefault((caller, service), {})[toxic.name] = toxic

    async def take_off(self, caller: str, service: str, name: str) -> None:
        self.links.get((caller, service), {}).pop(name, None)

    async def toxics(self, caller: str, service: str) -> frozenset[str]:
        return frozenset(self.links.get((caller, service), {}))

    async def cross(self, caller: str, service: str) -> float | None:
        on = self.links.get((caller, service), {}).values()
        if any(toxic.type != "latency" for toxic in on):
            return None
        return 0.002 + sum(toxic.attributes["latency"] for toxic in on) / 1_000

    async def drop_connections(self, service: str) -> None:
        self.dropped.append(service)

    def name(self, service: str, *, known: bool) -> None:
        self.services[service].named = known

    def resolves(self, service: str) -> bool:
        return self.services[service].named

    def write_log(self, service: str, level: str, message: str, detail: str) -> None:
        self.services[service].log.append(f"{level} {message} {detail}")

    async def crowd(self, rate: int, *, to_buy: bool = False) -> None:
        self.rate = rate

    def crowding(self) -> int:
        return self.rate

    # --- service internals ------------------------------------------------------------------------

    def configuration(self, service: str) -> str:
        return self.settings[service]

    async def configure(self, service: str, name: str) -> bool:
        self.settings[service] = name
        return True

    async def lock(self, table: str) -> bool:
        self.sessions.add(table)
        return True

    async def locked(self, table: str) -> bool:
        return table in self.sessions

    async def unlock(self, table: str) -> None:
        self.sessions.discard(table)

    async def fill_cache(self) -> None:
        self.cache_full = True

    async def cache_refuses(self) -> bool:
        return self.cache_full

    async def empty_filling(self) -> None:
        self.cache_full = False

    async def burden(self, service: str, provider_ms: int) -> None:
        self.provider_ms[service] = provider_ms
        if provider_ms > 500 and any(self.retries.values()):
            self.flooded.add(service)
        elif not provider_ms:
            self.flooded.discard(service)

    async def insist(self, caller: str, retries: int) -> None:
        self.retries[caller] = retries

    async def answers_late(self, service: str) -> bool:
        return service in self.flooded or self.rate * self.provider_ms.get(service, 0) > 500

    async def take_connections(self) -> None:
        self.sessions.add("taken")

    async def turned_away(self) -> bool:
        return "taken" in self.sessions

    async def give_connections_back(self) -> None:
        self.sessions.discard("taken")

    async def expire(self, service: str) -> None:
        self.sessions.add(f"expired {service}")

    async def expired(self, service: str) -> bool:
        return f"expired {service}" in self.sessions

    async def renew(self, service: str) -> None:
        self.sessions.discard(f"expired {service}")
