"""Former module names: programs that import them go on, and are told the new place.

Everything that a release offered stays importable under its old name, as ``python -m`` too, and is
the same object as under its new one. ``MOVED`` is the one list; a package's line counts for all that
is in it, the longest match wins.
"""

import importlib
import importlib.abc
import importlib.util
import sys
import warnings
from collections.abc import Callable, Sequence
from importlib.machinery import ModuleSpec
from types import CodeType, ModuleType
from typing import cast

MOVED = {
    "chaos.announced": "chaos.drill.announcement",
    "chaos.archive": "chaos.drill.record",
    "chaos.bench": "lab.bench",
    "chaos.byzantine": "chaos.drill.byzantine_agent",
    "chaos.cli.bench": "lab.cli.bench",
    "chaos.cli.day": "lab.cli.day",
    "chaos.cli.drill": "lab.cli.drill",
    "chaos.cli.poison": "lab.cli.poison",
    "chaos.cli.screenshots": "lab.cli.screenshots",
    "chaos.commands": "chaos.cli",
    "chaos.commands.bench": "lab.cli.bench",
    "chaos.commands.drill": "lab.cli.drill",
    "chaos.commands.screenshots": "lab.cli.screenshots",
    "chaos.comparison": "lab.comparison",
    "chaos.day": "lab.day",
    "chaos.desk": "chaos.drill.engine_port",
    "chaos.door": "chaos.fleet.fault_requests",
    "chaos.exchange": "chaos.link_proxy.exchange",
    "chaos.experiments": "chaos.drill.experiments",
    "chaos.first_line": "chaos.drill.first_line",
    "chaos.fleet.doors": "chaos.fleet.line_socket",
    "chaos.fleet.drills": "chaos.fleet.fault_socket",
    "chaos.fleet.floor": "chaos.fleet.service_manager",
    "chaos.fleet.integrity": "chaos.fleet.order_records",
    "chaos.fleet.repairs": "chaos.fleet.repair_socket",
    "chaos.harm": "chaos.drill.attack_swarm",
    "chaos.http1": "chaos.link_proxy.http1",
    "chaos.idle": "lab.bench.idle_cost",
    "chaos.integrity": "chaos.fleet.order_integrity",
    "chaos.keeping": "chaos.drill.save_recording",
    "chaos.links": "chaos.link_proxy.metrics",
    "chaos.matrix": "chaos.drill.kill_matrix",
    "chaos.measure": "chaos.drill.measurement",
    "chaos.moments": "chaos.drill.kill_moments",
    "chaos.ordered": "chaos.drill.ordered_run",
    "chaos.pictures": "lab.bench.documentation_pictures",
    "chaos.proxy": "chaos.link_proxy.proxy",
    "chaos.rehearsal": "chaos.drill.fault_client",
    "chaos.report": "chaos.drill.report",
    "chaos.runner": "chaos.drill.fault_process",
    "chaos.story": "chaos.drill.response",
    "chaos.verdict": "chaos.drill.verdict",
    "chaos.watch": "chaos.drill.observation",
    "chaos.watchdog": "chaos.drill.watchdog",
    "chaos.world": "chaos.drill.environment",
    "controlroom.cli_console": "controlroom.cli.console",
    "controlroom.cli_window": "controlroom.cli.window",
    "controlroom.deploys": "controlroom.shared.deploys",
    "controlroom.drills": "controlroom.shared.drills",
    "controlroom.hand": "controlroom.shared.command_signing",
    "controlroom.keymap": "controlroom.shared.keymap",
    "controlroom.orders": "controlroom.shared.orders",
    "controlroom.place_arguments": "controlroom.cli.run_arguments",
    "controlroom.plain": "controlroom.console.plain_text",
    "controlroom.replaying": "controlroom.shared.recording_player",
    "controlroom.shared.fleet_watch": "controlroom.shared.fleet_poller",
    "controlroom.store": "controlroom.shared.store",
    "engine.act": "engine.actuator",
    "engine.act.aws": "engine.actuator.aws_executor",
    "engine.act.door": "engine.actuator.freeze_socket",
    "engine.act.far_door": "engine.actuator.freeze_tcp",
    "engine.act.fleet": "engine.actuator.fleet_executor",
    "engine.act.orders": "engine.actuator.orders_and_limits",
    "engine.actuator.orders": "engine.actuator.orders_and_limits",
    "engine.actuator.turner": "engine.actuator.dial_executor",
    "engine.agents.charges": "engine.agents.accusations",
    "engine.agents.hindsight": "engine.agents.past_attempts",
    "engine.agents.outcries": "engine.agents.exception_surges",
    "engine.agents.remedies": "engine.agents.repair_fit",
    "engine.agents.resolution": "engine.agents.repair_planning",
    "engine.agents.spoken": "engine.agents.statement_log",
    "engine.agents.watched_window": "engine.agents.detecting_window",
    "engine.alone": "engine.process.instance_lock",
    "engine.answering.spoken": "engine.answering.time_words",
    "engine.answering.template": "engine.answering.plain_answer",
    "engine.back_channel": "engine.service.operator_commands",
    "engine.bench": "lab.bench",
    "engine.bench.live_watch": "lab.bench.live_detector",
    "engine.binaries": "engine.process.server_binaries",
    "engine.catalogue": "engine.cluster.action_catalogue",
    "engine.certificate": "engine.cluster.certificate",
    "engine.charter": "engine.cluster.charter",
    "engine.cli.compare": "lab.cli.compare",
    "engine.cli.evaluate": "lab.cli.evaluate",
    "engine.cli.exhaust": "lab.cli.exhaust",
    "engine.cli.simulate": "lab.cli.simulate",
    "engine.cli.watching": "engine.cli.launch",
    "engine.cli.worth": "lab.cli.worth",
    "engine.cluster.law": "engine.cluster.policy_in_force",
    "engine.configuring": "engine.service.agent_replacement",
    "engine.consensus.certificate": "engine.consensus.commit_certificate",
    "engine.consensus.simulate": "lab.simulator",
    "engine.council.bounds": "engine.council.operation_sizes",
    "engine.council.deciding": "engine.council.vote_and_approval",
    "engine.council.earned_trust": "engine.council.first_repair_asks",
    "engine.detection.live_watch": "engine.detection.live_detector",
    "engine.detection.outcry": "engine.detection.log_surges",
    "engine.detection.watch": "engine.detection.detector",
    "engine.diagnosis.stopped": "engine.kept.stopped",
    "engine.diagnostics": "engine.process.logging_setup",
    "engine.discovery.containers": "engine.kept.orchestrators.containers",
    "engine.discovery.found": "engine.orchestrators.found",
    "engine.discovery.from_docker": "engine.orchestrators.docker.listed",
    "engine.discovery.from_kubernetes": "engine.orchestrators.kubernetes.listed",
    "engine.discovery.from_supervisord": "engine.orchestrators.supervisord.listed",
    "engine.discovery.from_systemd": "engine.orchestrators.systemd.listed",
    "engine.discovery.health_pages": "engine.orchestrators.health_pages",
    "engine.discovery.supervisors": "engine.orchestrators.supervisord.find",
    "engine.discovery.tools": "engine.orchestrators.asking",
    "engine.discovery.watchers": "engine.discovery.monitoring_tools",
    "engine.evaluate": "lab.evaluation",
    "engine.evaluate.answering": "lab.evaluation.own_detector",
    "engine.evaluate.baselines.watches": "lab.evaluation.baselines.detectors",
    "engine.evaluate.lone": "lab.evaluation.single_series",
    "engine.evaluate.watching": "lab.evaluation.own_detector",
    "engine.fleet_door": "engine.telemetry.span_intake",
    "engine.forking": "engine.process.fork_server",
    "engine.founding": "engine.cluster.founding",
    "engine.genesis": "engine.cluster.genesis",
    "engine.handover": "engine.service.paging",
    "engine.hearing": "engine.ingest",
    "engine.kubernetes": "engine.kept.former_judge",
    "engine.kubernetes.state": "engine.orchestrators.kubernetes.state",
    "engine.ledger.telling": "engine.ledger.event_publisher",
    "engine.library.shelf": "engine.library.search_index",
    "engine.lifeline": "engine.process.parent_watch",
    "engine.orchestrators.open_watch": "engine.orchestrators.event_stream",
    "engine.outside.watched": "engine.outside.target",
    "engine.outside.watching": "engine.outside.process",
    "engine.places.desk": "engine.places.enrolment",
    "engine.places.eyes": "engine.places.reporter",
    "engine.places.gate": "engine.places.bus_access",
    "engine.places.hearing": "engine.places.report_intake",
    "engine.places.outpost": "engine.places.outside_watcher",
    "engine.places.own_eyes": "engine.places.engine_reporter",
    "engine.places.papers": "engine.places.membership",
    "engine.playback": "engine.service.replay",
    "engine.policy": "engine.cluster.policy",
    "engine.postmortem.summary": "engine.kept.summary",
    "engine.process.collector": "engine.process.garbage_collection",
    "engine.proof": "engine.ledger.lie_evidence",
    "engine.quorum": "engine.cluster.quorum",
    "engine.replacing": "engine.service.agent_replacement",
    "engine.resources.command_safety": "engine.orchestrators.command_safety",
    "engine.resources.commands": "engine.orchestrators.running",
    "engine.resources.compose": "engine.orchestrators.docker.releases",
    "engine.resources.compose_pins": "engine.orchestrators.docker.pins",
    "engine.resources.docker": "engine.kept.orchestrators.docker",
    "engine.resources.docker_state": "engine.orchestrators.docker.state",
    "engine.resources.effects": "engine.orchestrators.effects",
    "engine.resources.kubernetes": "engine.kept.orchestrators.kubernetes",
    "engine.resources.kubernetes_admission": "engine.kept.former_judge.admission",
    "engine.resources.kubernetes_around": "engine.kept.former_judge.around",
    "engine.resources.kubernetes_complaints": "engine.kept.former_judge.complaints",
    "engine.resources.kubernetes_connectors": "engine.kept.former_judge.connectors",
    "engine.resources.kubernetes_contents": "engine.kept.former_judge.contents",
    "engine.resources.kubernetes_drivers": "engine.kept.former_judge.drivers",
    "engine.resources.kubernetes_duties": "engine.kept.former_judge.duties",
    "engine.resources.kubernetes_events": "engine.kept.former_judge.events",
    "engine.resources.kubernetes_fillers": "engine.kept.former_judge.fillers",
    "engine.resources.kubernetes_messages": "engine.kept.former_judge.messages",
    "engine.resources.kubernetes_mounts": "engine.kept.former_judge.mounts",
    "engine.resources.kubernetes_objects": "engine.kept.former_judge.objects",
    "engine.resources.kubernetes_others": "engine.kept.former_judge.others",
    "engine.resources.kubernetes_patches": "engine.orchestrators.kubernetes.patches",
    "engine.resources.kubernetes_pods": "engine.kept.former_judge.pods",
    "engine.resources.kubernetes_policies": "engine.kept.former_judge.policies",
    "engine.resources.kubernetes_references": "engine.kept.former_judge.references",
    "engine.resources.kubernetes_releases": "engine.orchestrators.kubernetes.releases",
    "engine.resources.kubernetes_rights": "engine.kept.former_judge.rights",
    "engine.resources.kubernetes_rollouts": "engine.orchestrators.kubernetes.rollouts",
    "engine.resources.kubernetes_room": "engine.kept.former_judge.room",
    "engine.resources.kubernetes_routes": "engine.kept.former_judge.routes",
    "engine.resources.kubernetes_scaling": "engine.orchestrators.kubernetes.scaling",
    "engine.resources.kubernetes_services": "engine.kept.former_judge.services",
    "engine.resources.kubernetes_sources": "engine.kept.former_judge.sources",
    "engine.resources.kubernetes_state": "engine.orchestrators.kubernetes.state",
    "engine.resources.kubernetes_supplies": "engine.kept.former_judge.supplies",
    "engine.resources.kubernetes_syntax": "engine.kept.former_judge.syntax",
    "engine.resources.kubernetes_told": "engine.kept.former_judge.told",
    "engine.resources.kubernetes_traps": "engine.kept.kubernetes_traps",
    "engine.resources.kubernetes_used": "engine.kept.former_judge.used",
    "engine.resources.kubernetes_uses": "engine.kept.former_judge.uses",
    "engine.resources.kubernetes_victims": "engine.kept.former_judge.victims",
    "engine.resources.kubernetes_volume_words": "engine.kept.former_judge.volume_words",
    "engine.resources.leftovers": "engine.orchestrators.supervisord.leftovers",
    "engine.resources.open_watch": "engine.orchestrators.event_stream",
    "engine.resources.orchestrators": "engine.kept.orchestrators.words",
    "engine.resources.own_dials": "engine.orchestrators.own_dials",
    "engine.resources.state_words": "engine.orchestrators.state_words",
    "engine.resources.supervisord": "engine.kept.orchestrators.supervisord",
    "engine.resources.systemd": "engine.kept.orchestrators.systemd",
    "engine.resources.systemd_state": "engine.orchestrators.systemd.state",
    "engine.resources.tools": "engine.orchestrators.tools",
    "engine.scribe.accounts": "engine.scribe.budget",
    "engine.scribe.door": "engine.scribe.request_socket",
    "engine.senses.memory": "engine.kept.memory",
    "engine.senses.tail": "engine.kept.tail",
    "engine.service.informing": "engine.service.teller_client",
    "engine.side_store": "engine.files",
    "engine.sightings": "engine.service.screen_history",
    "engine.sources": "engine.live_telemetry",
    "engine.standing": "engine.cluster.agent_generations",
    "engine.starting": "engine.service.start",
    "engine.stream.door": "engine.stream.admission",
    "engine.stream.uring": "engine.stream.sending",
    "engine.supervisor": "engine.process.supervisor",
    "engine.telemetry.adapters.health_questions": "engine.telemetry.adapters.health_checks",
    "engine.telemetry.adapters.in_turn": "engine.telemetry.adapters.health_probe",
    "engine.telemetry.doors": "engine.telemetry.adapters",
    "engine.telemetry.hearsay": "engine.telemetry.provenance",
    "engine.telemetry.retelling": "engine.telemetry.records_to_observations",
    "engine.telemetry.translation": "engine.telemetry.observations_to_records",
    "engine.telemetry.window": "engine.telemetry.sliding_window",
    "engine.teller.calls": "engine.teller.escalation",
    "engine.teller.courier": "engine.teller.sender",
    "engine.teller.desk": "engine.teller.dispatcher",
    "engine.teller.door": "engine.teller.engine_socket",
    "engine.topology": "engine.cluster.fleet_manifest",
    "engine.trace": "engine.service.message_trace",
    "engine.turns": "engine.process.event_loop",
    "engine.wish": "engine.cluster.operator_requests",
    "engine.wording": "engine.projection.operation_text",
    "infra.bench": "lab.bench.aws",
    "infra.bench.broken": "lab.bench.aws",
    "infra.bench.ledger_table": "lab.bench.aws",
    "infra.deploy.cli": "infra.cli",
    "infra.deploy.desk": "infra.deploy.deployer",
    "infra.localaws.addresses": "lab.aws_emulator.addresses",
    "infra.localaws.coverage": "lab.aws_emulator.coverage",
    "infra.localaws.docker": "lab.aws_emulator.docker",
    "infra.localaws.documents": "lab.aws_emulator.documents",
    "infra.localaws.forwarder": "lab.aws_emulator.forwarder",
    "infra.localaws.launcher": "lab.aws_emulator.launcher",
    "infra.localaws.process": "lab.aws_emulator.process",
    "infra.localaws.provisioners": "lab.aws_emulator.provisioners",
    "infra.localaws.provisioners.apis": "lab.aws_emulator.provisioners.one_call",
    "infra.localaws.provisioners.documents": "lab.aws_emulator.provisioners.one_call",
    "infra.localaws.provisioners.identity": "lab.aws_emulator.provisioners.one_call",
    "infra.localaws.provisioners.watching": "lab.aws_emulator.provisioners.monitoring",
    "infra.localaws.seam": "lab.aws_emulator.seam",
    "infra.localaws.spawner": "lab.aws_emulator.spawner",
    "infra.localaws.task_processes": "lab.aws_emulator.task_processes",
    "infra.localaws.volumes": "lab.aws_emulator.volumes",
    "infra.localaws.watched_service": "lab.aws_emulator.watched_service",
}

PARTED = {"engine.resources.kubernetes_": "engine.kept.kubernetes"}
"""Which module has what others, with names that begin so, no longer hold."""


def present_name(former: str) -> str | None:
    """The module that is what ``former`` was; None for a name that did not move."""
    parts = former.split(".")
    for length in range(len(parts), 0, -1):
        moved = MOVED.get(".".join(parts[:length]))
        if moved is not None:
            return ".".join((moved, *parts[length:]))
    return None


def _as_asked_for(former: str) -> str:
    """``from package import module`` asks for the module under the name that the package has now."""
    package, _, module = former.rpartition(".")
    return f"{present_name(package) or package}.{module}"


MOVED |= {_as_asked_for(it): name for it, name in MOVED.items() if _as_asked_for(it) != name}
OURS = frozenset(name.partition(".")[0] for name in MOVED)


def offering(module: str) -> Callable[[str], object]:
    """A package's ``__getattr__`` that also offers what the module of the same name once held."""

    def getattr_(name: str) -> object:
        if name.startswith("__"):
            raise AttributeError(name)
        return getattr(importlib.import_module(module), name)

    return getattr_


class FormerNames(importlib.abc.MetaPathFinder, importlib.abc.InspectLoader):
    """Finds a module under the name that it had.

    It is asked first: a package under its former name would else give second copies of its modules.
    """

    def find_spec(
        self, fullname: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        """The module's spec under its former name; None where there never was one."""
        name = present_name(fullname) if fullname.partition(".")[0] in OURS else None
        found = importlib.util.find_spec(name) if name is not None else None
        if found is None:
            return None
        warnings.warn(f"{fullname} is now {name}", DeprecationWarning, stacklevel=2)
        is_package = found.submodule_search_locations is not None
        return ModuleSpec(fullname, self, origin=found.origin, is_package=is_package)

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        """The module itself, not a copy."""
        module = importlib.import_module(_present(spec.name))
        for beginning, kept in PARTED.items():
            if spec.name.startswith(beginning):
                vars(module).setdefault("__getattr__", offering(kept))
        self._own_spec = module.__spec__
        return module

    def exec_module(self, module: ModuleType) -> None:
        """Nothing: it was run under its present name. The import system has just renamed it."""
        module.__spec__ = self._own_spec

    def get_code(self, fullname: str) -> CodeType | None:
        """What ``python -m`` runs."""
        name = _present(fullname)
        spec = importlib.util.find_spec(name)
        assert spec is not None
        return cast(importlib.abc.InspectLoader, spec.loader).get_code(name)

    def get_source(self, fullname: str) -> str | None:
        """The present module's source, for tracebacks."""
        spec = importlib.util.find_spec(_present(fullname))
        assert spec is not None
        return cast(importlib.abc.InspectLoader, spec.loader).get_source(_present(fullname))


def _present(former: str) -> str:
    name = present_name(former)
    assert name is not None, former
    return name


def install() -> None:
    """Have former names found from now on; once is enough."""
    if not any(isinstance(finder, FormerNames) for finder in sys.meta_path):
        sys.meta_path.insert(0, FormerNames())
