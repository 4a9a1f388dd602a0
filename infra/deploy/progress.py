"""Computes a deployment's progress from its CloudFormation stack events. No I/O."""

from dataclasses import dataclass, field

_STACK = "AWS::CloudFormation::Stack"
TYPICAL_DURATION_S = {
    "AWS::EC2::NatGateway": 100.0,
    "AWS::ECS::Service": 120.0,
    "AWS::OpenSearchServerless::Collection": 240.0,
    "AWS::EFS::MountTarget": 90.0,
    "AWS::KMS::Key": 60.0,
    "AWS::DynamoDB::Table": 30.0,
    "AWS::IAM::Role": 20.0,
}
"""Approximate durations on real AWS, used until a stack's own rate of progress is known."""
DEFAULT_DURATION_S = 10.0
MIN_SAMPLE_S = 5.0
"""Elapsed time needed to trust the measured rate.

Resources that finish sooner are the quick ones.
"""


@dataclass(frozen=True)
class ResourceEvent:
    """One CloudFormation event of one resource."""

    id: str
    at_s: float
    """CloudFormation's timestamp, in Unix seconds."""
    logical: str
    type: str
    status: str
    reason: str = ""


@dataclass
class StackProgress:
    """The progress of an operation on one stack."""

    name: str
    planned: dict[str, str]
    """Logical id and type of each resource that will change."""
    expected_s: float = 0.0
    """Duration of this stack's previous deployment, or 0 if unknown."""
    began_s: float = 0.0
    status: str = ""
    done: set[str] = field(default_factory=set)
    failed: dict[str, str] = field(default_factory=dict)
    _seen: set[str] = field(default_factory=set)

    def take(self, event: ResourceEvent) -> bool:
        """Update the stack's progress from a CloudFormation event. Return False for an event already seen."""
        if event.id in self._seen:
            return False
        self._seen.add(event.id)
        self.began_s = self.began_s or event.at_s
        if event.type == _STACK and event.logical == self.name:
            self.status = event.status
        elif event.status.endswith("_FAILED"):
            self.failed[event.logical] = event.reason
        elif event.status.endswith("_COMPLETE") and event.logical in self.planned:
            self.done.add(event.logical)
        return True

    @property
    def total(self) -> int:
        """Number of resources that will change."""
        return len(self.planned)

    @property
    def settled(self) -> bool:
        """Whether the CloudFormation operation on the stack has finished."""
        return self.status.endswith(("_COMPLETE", "_FAILED")) and "CLEANUP" not in self.status


def estimate_remaining_s(stack: StackProgress, now_s: float) -> float:
    """Estimate the remaining seconds of a stack's operation.

    Use the stack's previous duration if it is known. Otherwise scale the typical durations of the
    remaining resources by the rate so far. Before the first resource is done, use the typical
    durations alone.
    """
    if stack.settled:
        return 0.0
    gone_s = max(0.0, now_s - stack.began_s) if stack.began_s else 0.0
    if stack.expected_s:
        return max(1.0, stack.expected_s - gone_s)
    weights = {
        name: TYPICAL_DURATION_S.get(kind, DEFAULT_DURATION_S)
        for name, kind in stack.planned.items()
    }
    rest = sum(weight for name, weight in weights.items() if name not in stack.done)
    done = sum(weights.values()) - rest
    return rest * (gone_s / done if done and gone_s > MIN_SAMPLE_S else 1.0)
