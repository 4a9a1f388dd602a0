"""Layout of the agents on a ring in the 3D scene. No I/O.

The consensus leader (the primary) is always at the back of the ring, farthest from the camera, so a
change of leader appears as a rotation. Agents with the same role are adjacent, and large swarms use
several concentric rows. Quarantined agents are moved outside the ring.
"""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

import numpy as np

from controlroom.window.scene.buffers import Bytes, Floats, Numbers
from controlroom.window.scene.palette import ROLES, UNKNOWN_ROLE

HEIGHT = 3.5
"""Height of the ring of agents above the centre of the scene."""
RADIUS = 4.7
QUARANTINE_RADIUS_FACTOR = 1.22
"""Distance of a quarantined agent from the centre, as a multiple of its seat's radius."""
RAISED = 1.1
"""Height of a quarantined agent above its seat."""
MAX_INDIVIDUAL_AGENTS = 16
"""Maximum number of agents that each get their own gauge. Larger swarms are summarized by role."""
HOST_GAP = 0.6
"""The free space between the agents of two hosts, in seats."""
TIER = 24
"""Maximum number of agents of one role in one tier of the ring."""
TIER_STEP = 0.82
TIER_RISE = 0.42
_ROLE_ORDER = tuple(ROLES)
_MAX_VIEWS = 64


class Seats(NamedTuple):
    """The positions and appearance of the agents on the ring in the 3D scene.

    Row i describes the i-th agent in the cluster's member list.
    """

    ids: tuple[str, ...]
    roles: tuple[str, ...]
    seat_index: Numbers
    """Index of each agent's seat, counted along the ring."""
    angle: Floats
    """Angle of each seat in radians, before the ring is rotated."""
    radius: Floats
    rise: Floats
    size: float
    """Radius of an agent's body."""
    colours: Bytes
    shapes: Bytes
    groups: tuple[tuple[str, Numbers], ...]
    """Each role with the row indexes of its agents."""
    row_of: Mapping[str, int]

    @property
    def one_by_one(self) -> bool:
        """Whether the swarm is small enough for each agent to get its own vote gauge and label."""
        return len(self.ids) <= MAX_INDIVIDUAL_AGENTS


def _role_index(role: str) -> int:
    return _ROLE_ORDER.index(role) if role in _ROLE_ORDER else len(_ROLE_ORDER)


def seats(agents: Sequence[tuple[str, str]], hosts: Sequence[str] = ()) -> Seats:
    """Lay out ``agents``, given as (ID, role) pairs in member-list order, on the scene's ring.

    ``hosts`` has each agent's host. In a small swarm, the agents of one host sit together.
    """
    ids = tuple(agent for agent, _ in agents)
    roles = tuple(role for _, role in agents)
    n = len(ids)
    order = sorted(range(n), key=lambda i: (_role_index(roles[i]), i))
    names = list(dict.fromkeys(roles[i] for i in order))
    groups = tuple(
        (role, np.array([i for i in order if roles[i] == role], np.int64)) for role in names
    )
    is_by_host = n <= MAX_INDIVIDUAL_AGENTS and len(set(hosts)) > 1
    if is_by_host:
        order.sort(key=lambda i: hosts[i])
    slots = np.zeros(n, np.int64)
    slots[order] = np.arange(n)
    angle, radius, rise = _seat_positions(n, slots, groups)
    if is_by_host:
        known = sorted(set(hosts))
        steps = slots + HOST_GAP * np.array([known.index(it) for it in hosts])
        angle = np.pi / 2 + steps * 2 * np.pi / (n + HOST_GAP * len(known))
    styles = [ROLES.get(role, UNKNOWN_ROLE) for role in roles]
    return Seats(
        ids, roles, slots, angle, radius, rise, _size(n),
        np.array([style.colour for style in styles], np.uint8).reshape(-1, 3),
        np.array([style.shape for style in styles], np.uint8),
        groups, {agent: i for i, agent in enumerate(ids)},
    )  # fmt: skip


def _size(n: int) -> float:
    return float(np.clip(1.22 / max(1, n) ** 0.5, 0.13, 0.5))


def _seat_positions(
    n: int, slots: Numbers, groups: tuple[tuple[str, Numbers], ...]
) -> tuple[Floats, Floats, Floats]:
    """Return the angle, radius and height offset of each agent's position on the ring."""
    rise = np.zeros(n)
    radius = np.full(n, RADIUS + min(1.2, 0.02 * max(0, n - 8)))
    angle = np.pi / 2 + slots * 2 * np.pi / max(1, n)
    if n <= 2 * TIER:
        return angle, radius, rise
    sector = 2 * np.pi / len(groups)
    for number, (_, members) in enumerate(groups):
        tiers = -(-len(members) // TIER)
        columns = -(-len(members) // tiers)
        row, column = np.divmod(np.arange(len(members)), columns)
        angle[members] = np.pi / 2 + sector * (number + 0.86 * ((column + 0.5) / columns - 0.5))
        radius[members] = RADIUS + row * TIER_STEP
        rise[members] = row * TIER_RISE
    return angle, radius, rise


class RingAnimation:
    """History of leader changes and agent quarantines, used to animate the ring of agents."""

    ROTATION_S = 1.6
    LEAVE_S = 1.4

    def __init__(self) -> None:
        self._views: list[tuple[float, str]] = []
        """Start time and ID of each primary, oldest first."""
        self._quarantines: dict[str, list[tuple[float, float]]] = {}
        """The start and the end of each agent's quarantines, oldest first."""

    def note(self, t_s: float, primary: str, quarantined: Sequence[str]) -> None:
        """Record the consensus leader and the quarantined agents at the time ``t_s``.

        Calls need not be in time order.
        """
        for agent in quarantined:
            periods = self._quarantines.setdefault(agent, [])
            if not periods or t_s >= periods[-1][1]:
                periods.append((t_s, np.inf))
                del periods[:-_MAX_VIEWS]
        for agent, periods in self._quarantines.items():
            since, until = periods[-1]
            if agent in quarantined:
                periods[-1] = (min(since, t_s), until)
            elif since < t_s < until:  # The agent has been replaced.
                periods[-1] = (since, t_s)
        at = next((i for i, (since, _) in enumerate(self._views) if since > t_s), len(self._views))
        before = self._views[at - 1][1] if at else ""
        if primary == before:
            return
        if at < len(self._views) and self._views[at][1] == primary:
            self._views[at] = (t_s, primary)
        else:
            self._views.insert(at, (t_s, primary))
            del self._views[:-_MAX_VIEWS]

    def rotation_at(self, plan: Seats, t_s: float, *, still: bool) -> float:
        """Return the rotation of the ring of agents in radians at the given time.

        After a leader change the ring turns the shorter way round. In reduced-motion mode it jumps instead.
        """
        past = [(since, primary) for since, primary in self._views if since <= t_s]
        if not past:
            return 0.0
        since, primary = past[-1]
        goal = _head(plan, primary)
        if len(past) < 2 or still:
            return goal
        start = _head(plan, past[-2][1])
        angle_delta = (goal - start + np.pi) % (2 * np.pi) - np.pi
        return float(start + angle_delta * smooth((t_s - since) / self.ROTATION_S))

    def turning(self, t_s: float) -> bool:
        """Check whether the ring of agents is rotating at ``t_s`` because the consensus leader changed."""
        past = [since for since, _ in self._views if since <= t_s]
        return len(past) > 1 and t_s - past[-1] < self.ROTATION_S

    def quarantine_progress(self, plan: Seats, t_s: float, *, still: bool) -> Floats:
        """Return each agent's progress in moving out of the ring after being quarantined.

        0 means that the agent is on the ring, and 1 that it is fully outside.
        """
        out = np.zeros(len(plan.ids))
        for agent, periods in self._quarantines.items():
            for since, until in periods:
                if agent in plan.row_of and since <= t_s < until:
                    out[plan.row_of[agent]] = 1.0 if still else smooth((t_s - since) / self.LEAVE_S)
        return out


def _head(plan: Seats, primary: str) -> float:
    at = plan.row_of.get(primary)
    return float(np.pi / 2 - plan.angle[at]) if at is not None else 0.0


def smooth(u: float) -> float:
    """Apply smoothstep easing to an animation's progress, clamped to the range from 0 to 1."""
    u = min(1.0, max(0.0, u))
    return u * u * (3 - 2 * u)


def agent_positions(plan: Seats, rotation: float, quarantine_progress: Floats) -> Floats:
    """Return the positions of all agents, with shape ``(n, 3)``.

    Args:
        plan: The seat layout.
        rotation: The ring's rotation in radians.
        quarantine_progress: How far each agent has moved out of the ring, from 0 to 1.
    """
    angle = plan.angle + rotation
    radius = plan.radius * (1 + (QUARANTINE_RADIUS_FACTOR - 1) * quarantine_progress)
    out = np.empty((len(plan.ids), 3), np.float32)
    out[:, 0] = radius * np.cos(angle)
    out[:, 1] = radius * np.sin(angle)
    out[:, 2] = HEIGHT + plan.rise + RAISED * quarantine_progress
    return out
