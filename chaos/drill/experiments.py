"""The catalogue of chaos experiments, and the planning of one run from a random seed.

Each experiment is a file in ``assets/experiments``. See ``chaos.drill.experiment_files``.
"""

import functools
import random
from collections.abc import Mapping
from pathlib import Path
from types import MappingProxyType

import msgspec

from chaos.drill.experiment_files import (
    ExperimentFile,
    ExperimentGroundTruth,
    Value,
    fill_placeholders,
    read_experiment,
    read_experiments,
)
from chaos.drill.requirements import missing_requirements
from chaos.drill.response import Expectation
from chaos.faults.fault import Fault
from engine.core.types import ServiceName


class UnknownExperiment(ValueError):
    """No experiment has the requested name."""


class Experiment(msgspec.Struct, frozen=True):
    """One entry in the experiment catalogue."""

    name: str
    summary: str
    lacks: str = ""
    """The requirements that this machine does not meet. Empty if the experiment is supported."""
    apart: bool = False
    """Whether the experiment needs a dedicated swarm because it also injects an agent fault."""
    needs: str = ""
    """Machine requirements beyond those of the fleet itself. Empty if there are none."""


ALIASES = MappingProxyType({"demo": ("kill-payments", 1)})
"""Short names for a pair of experiment and seed."""


class ExperimentPlan(msgspec.Struct, frozen=True):
    """One run of an experiment, with all random choices resolved."""

    name: str
    seed: int
    fault: Fault | None
    """The fault to inject. None if the experiment injects no fault."""
    onset_ms: int
    """Delay between the start of the drill and the injection."""
    expectation: Expectation | None
    """The ground truth. Only the drill has it; the fleet and the swarm never receive it."""
    foreseeable: bool = False
    """Whether the fault is detectable before it affects users, so that impact can be avoided."""
    also: tuple[Expectation, ...] = ()
    """Ground truth for the other failures, if the experiment causes more than one."""
    against_swarm: str | None = None
    """The agent fault to inject at the same time, as a value of ``drill --agent-fault``."""

    @property
    def hopeless(self) -> bool:
        """Whether no permitted action can fix the fault."""
        return self.expectation is not None and not self.expectation.repair

    @property
    def target(self) -> ServiceName | None:
        """The service that the fault breaks."""
        return self.expectation.service if self.expectation else None


@functools.cache
def experiment_files_by_name() -> Mapping[str, ExperimentFile]:
    """Return all bundled experiments by name. The files are read only once.

    Raises:
        Malformed: A file is not a valid experiment.
    """
    return MappingProxyType(read_experiments())


def list_experiments() -> tuple[Experiment, ...]:
    """Return all experiments, each with the requirements that this machine does not meet."""
    return tuple(
        Experiment(
            name,
            file.title,
            missing_requirements(file.extension.needs),
            apart=bool(file.extension.against_swarm),
            needs=" and ".join(file.extension.needs),
        )
        for name, file in experiment_files_by_name().items()
    )


def find_experiment(name: str) -> ExperimentFile:
    """Return the experiment for ``name``, which is a bundled experiment or a YAML file path.

    Raises:
        UnknownExperiment: The name is unknown. The message lists the valid names.
        Malformed: The file is not a valid experiment.
    """
    if name.endswith((".yaml", ".yml")):
        return read_experiment(Path(name))
    file = experiment_files_by_name().get(name)
    if file is None:
        known = ", ".join([*experiment_files_by_name(), *ALIASES])
        raise UnknownExperiment(f"no experiment {name!r}: choose one of {known}, or a YAML file")
    return file


def plan_experiment(name: str, seed: int) -> ExperimentPlan:
    """Plan one run of an experiment, using ``seed`` to choose its fault parameters and start time.

    ``name`` is an experiment name or the path of a YAML file.

    Raises:
        UnknownExperiment: The name is unknown. The message lists the valid names.
        Malformed: The file is not a valid experiment.
    """
    name, seed = ALIASES.get(name, (name, seed))
    file = find_experiment(name)
    name, extension = file.name, file.extension
    # Do not reorder the random draws: a released seed must keep producing the same run.
    chance = random.Random(f"{name}:{seed}")
    onset_ms = chance.randint(*extension.onset_ms)
    drawn: dict[str, Value] = {**file.configuration}
    if extension.cases:
        drawn |= chance.choice(extension.cases)
    drawn |= {word: chance.randint(*extension.between[word]) for word in sorted(extension.between)}
    truths = [build_expectation(truth, drawn) for truth in extension.truth]
    return ExperimentPlan(
        name=name,
        seed=seed,
        fault=file.fault_with(drawn),
        onset_ms=onset_ms,
        expectation=truths[0] if truths else None,
        foreseeable=extension.foreseeable,
        also=tuple(truths[1:]),
        against_swarm=str(fill_placeholders(extension.against_swarm, drawn)) or None,
    )


def build_expectation(truth: ExperimentGroundTruth, drawn: Mapping[str, Value]) -> Expectation:
    """Return the diagnosis and fix that a drill expects.

    They are built from the experiment file's template, with this run's random values in its placeholders.
    """
    repair, *instead = (str(fill_placeholders(it, drawn)) for it in truth.repairs or ("",))
    service = ServiceName(str(fill_placeholders(truth.service, drawn)))
    return Expectation(service, truth.kind, repair, tuple(instead))
