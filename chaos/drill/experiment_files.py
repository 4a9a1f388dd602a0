"""Reads experiment files in Chaos Toolkit's format. Chaos Toolkit can validate and run them too.

An extension block holds what that format cannot express: the randomised parameters, the ground
truth about the fault, and the machine requirements.
"""

import math
import re
from collections.abc import Mapping
from itertools import chain
from pathlib import Path
from typing import Any, cast

import msgspec

from chaos.drill.requirements import REQUIREMENTS
from chaos.faults.fault import Fault
from engine.core.codec import Malformed
from engine.core.io.bounded_files import read_bounded_bytes
from engine.core.types import FaultKind

EXPERIMENTS_DIR = Path(__file__).resolve().parents[2] / "assets" / "experiments"
EXTENSION = "incident-commander"
INJECT_FUNCTION = "put_in"
"""Name of the function in ``chaos.drill.toolkit`` that takes the fault as its argument."""
ONSET_MS = (3_000, 8_000)
MAX_FILE_BYTES = 32 << 10
"""Maximum size of an experiment file. The bundled ones are about 2 KB."""
MAX_DEPTH = 32
MAX_YAML_VALUES = 50_000
"""Maximum number of YAML values in a file, with aliases expanded."""
_PLACEHOLDER = re.compile(r"\$\{(\w+)\}")

Value = str | int | float | bool


class ExperimentGroundTruth(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The correct diagnosis and fix for one fault. ``${name}`` is a randomised parameter."""

    service: str
    kind: FaultKind
    repairs: tuple[str, ...]
    """Wire names of the actions that each fix the fault. Empty if no permitted action does."""


class ExperimentExtension(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The extension block of an experiment file: the settings that Chaos Toolkit's format lacks."""

    name: str
    undo: str
    """Human-readable description of how the fault is reverted."""
    onset_ms: tuple[int, int] = ONSET_MS
    """Earliest and latest injection time, measured from the start of the drill."""
    cases: tuple[dict[str, Value], ...] = ()
    """Parameter sets, of which the seed selects one."""
    between: dict[str, tuple[int, int]] = {}
    """Integer parameters, each drawn at random from its range."""
    truth: tuple[ExperimentGroundTruth, ...] = ()
    """One entry for each failure. Empty if the correct response is to take no action."""
    against_swarm: str = ""
    """The agent fault to inject at the same time, as a value of ``drill --agent-fault``."""
    foreseeable: bool = False
    """Whether the fault is detectable before it affects users, so that impact can be avoided."""
    needs: tuple[str, ...] = ()
    """Machine requirements, by their names in ``chaos.drill.requirements``."""
    weight: float = 1.0
    """The experiment's weight in the resilience score."""


class ExperimentFile(msgspec.Struct, frozen=True):
    """The parsed content of one experiment file."""

    name: str
    title: str
    configuration: dict[str, Value]
    fault: dict[str, Any] | None
    """The fault, with its placeholders not yet filled in.

    None if the experiment injects no fault.
    """
    extension: ExperimentExtension

    def fault_with(self, drawn: Mapping[str, Value]) -> Fault | None:
        """Return the experiment's fault, with its placeholders replaced by the given parameter values.

        Raises:
            Malformed: The result is not a valid fault.
        """
        if self.fault is None:
            return None
        words = fill_placeholders(self.fault, {**self.configuration, **drawn})
        try:
            return cast(Fault, msgspec.convert(words, Fault))
        except msgspec.ValidationError as error:
            raise Malformed(f"experiment {self.name}: method: fault: {error}") from None


def fill_placeholders(template: Any, words: Mapping[str, Value]) -> Any:  # noqa: ANN401 -- any value of a YAML file
    """Return ``template`` with each ``${name}`` placeholder replaced by the value given for that name.

    As in Chaos Toolkit, a string that is only a placeholder takes the type of the value.
    """
    match template:
        case str():
            alone = _PLACEHOLDER.fullmatch(template)
            if alone is not None and alone[1] in words:
                return words[alone[1]]
            return _PLACEHOLDER.sub(lambda found: str(words.get(found[1], found[0])), template)
        case dict():
            return {name: fill_placeholders(value, words) for name, value in template.items()}
        case list():
            return [fill_placeholders(value, words) for value in template]
        case _:
            return template


def parse(text: bytes, name: str) -> ExperimentFile:
    """Parse the content of an experiment file. No I/O.

    Raises:
        Malformed: The content is not a valid experiment. The message gives the location.
    """
    import yaml  # Imported here so that only drills load it.

    if len(text) > MAX_FILE_BYTES:
        raise Malformed(f"experiment {name}: larger than {MAX_FILE_BYTES} bytes")
    try:
        content = _load_yaml(text)
        read = msgspec.convert(content, _ToolkitDocument)
        blocks = [it for it in read.extensions if it.get("name") == EXTENSION]
        if len(blocks) != 1:
            raise ValueError(f"extensions: needs one block {EXTENSION!r}")
        extension = msgspec.convert(blocks[0], ExperimentExtension)
    except (yaml.YAMLError, ValueError, RecursionError) as error:
        raise Malformed(f"experiment {name}: {' '.join(str(error).split())}") from None
    unknown = sorted(set(extension.needs) - set(REQUIREMENTS))
    if unknown:
        known = ", ".join(REQUIREMENTS)
        raise Malformed(
            f"experiment {name}: needs: unknown requirement {unknown[0]!r}; choose from: {known}"
        )
    faults = [step.provider.arguments.get("fault") for step in read.method if step.puts_in]
    if len(faults) > 1:
        raise Malformed(f"experiment {name}: method: {INJECT_FUNCTION} occurs more than once")
    fault = faults[0] if faults else None
    return ExperimentFile(name, read.title, read.configuration, fault, extension)


def _load_yaml(text: bytes) -> Any:  # noqa: ANN401 -- any value of a YAML file
    """Parse ``text`` as YAML, with limits on nesting and alias expansion.

    Raises:
        YAMLError, ValueError, RecursionError: The YAML is invalid or exceeds a limit.
    """
    import yaml

    safe = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
    depth = 0
    for it in yaml.parse(text, Loader=safe):
        depth += isinstance(it, yaml.CollectionStartEvent) - isinstance(it, yaml.CollectionEndEvent)
        if depth > MAX_DEPTH:  # Deeper nesting could crash the process inside libyaml.
            raise ValueError(f"the YAML is nested deeper than {MAX_DEPTH} levels")
    loader = safe(text)
    try:
        node = loader.get_single_node()
        if node is None:
            return None
        if _count_values(node, {}) > MAX_YAML_VALUES:
            raise ValueError(
                f"the YAML aliases expand to more than {MAX_YAML_VALUES} values; write them out"
            )
        return loader.construct_document(node)
    finally:
        loader.dispose()


def _count_values(node: Any, known: dict[int, float]) -> float:  # noqa: ANN401 -- as PyYAML has it
    """Return the number of values in a YAML node, with every alias expanded."""
    if id(node) not in known:
        known[id(node)] = math.inf  # A node that contains itself counts as infinite.
        parts = [] if isinstance(node.value, str) else node.value
        flat = chain.from_iterable(it if isinstance(it, tuple) else (it,) for it in parts)
        known[id(node)] = 1 + sum(_count_values(it, known) for it in flat)
    return known[id(node)]


def read_experiment(path: Path) -> ExperimentFile:
    """Read one experiment file. The file name without its suffix is the experiment's name.

    Raises:
        Malformed: The file is unreadable or is not a valid experiment.
    """
    try:
        return parse(
            read_bounded_bytes(path, MAX_FILE_BYTES, "check that it is an experiment file"),
            path.stem,
        )
    except OSError as error:
        raise Malformed(f"{path}: {error.strerror}") from None


def read_experiments(directory: Path = EXPERIMENTS_DIR) -> dict[str, ExperimentFile]:
    """Read all experiment files in a directory, and return the experiments by name.

    Raises:
        Malformed: A file is unreadable or is not a valid experiment.
    """
    return {path.stem: read_experiment(path) for path in sorted(directory.glob("*.yaml"))}


class _Provider(msgspec.Struct, frozen=True):
    func: str = ""
    arguments: dict[str, Any] = {}


class _Activity(msgspec.Struct, frozen=True):
    provider: _Provider

    @property
    def puts_in(self) -> bool:
        return self.provider.func == INJECT_FUNCTION


class _ToolkitDocument(msgspec.Struct, frozen=True):
    """An experiment file in Chaos Toolkit's schema, without the fields that only that tool reads."""

    title: str
    method: tuple[_Activity, ...]
    extensions: tuple[dict[str, Any], ...]
    configuration: dict[str, Value] = {}
