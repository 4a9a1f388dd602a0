"""Drawing of an incident: a beam from the failing service, and the swarm's response. No I/O."""

from collections.abc import Callable
from typing import NamedTuple

import numpy as np

from controlroom.window.scene.agent_ring import HEIGHT, smooth
from controlroom.window.scene.bands import Bands
from controlroom.window.scene.buffers import Floats, PointBuffer, rgba, shaded
from controlroom.window.scene.incident_timing import (
    CARRY_S,
    DONE,
    FADE_S,
    FALL_S,
    FLY_S,
    NEVER,
    NOT_DONE,
    STRIKE_S,
    IncidentTiming,
)
from controlroom.window.scene.palette import BAD, DIM, GOLD, INK, KINDS, OK, WARN, Colour

CENTRE = np.array((0.0, 0.0, HEIGHT))
ACTUATOR = np.array((0.0, 0.0, 0.45))
PULSE_S = 1.0
PLATE, CUBE, CROSS = 7, 3, 6
"""Indexes into ``shapes.heads``."""
SEAL = 0.72
_BEAM = 56
_WORD_KINDS = {"assessed": KINDS["commit"].colour}


PositionLookup = Callable[[str], Floats | None]
"""Callback that returns the position of a named object, or None if it is not in the scene."""


class Brush(NamedTuple):
    """The output buffers and options for drawing an incident."""

    bands: Bands
    splats: PointBuffer
    heads: PointBuffer
    still: bool
    """Whether reduced-motion mode is on."""


def draw(
    it: IncidentTiming, t_s: float, services: PositionLookup, agents: PositionLookup, brush: Brush
) -> None:
    """Draw all animations of the incident at ``t_s``.

    Args:
        it: The incident's timing.
        t_s: The render time.
        services: Returns the centre of a service's top face.
        agents: Returns an agent's position.
        brush: The output buffers and options.
    """
    position = services(it.service)
    strength = _strength(it, t_s)
    if position is not None and strength > 0.0:
        _beam(position, it, t_s, strength, brush)
        _shocks(position, it, t_s, strength, brush)
    for word in it.words:
        at = agents(word.who)
        if at is not None and 0.0 <= t_s - word.at_s < PULSE_S:
            _pulse(at, (t_s - word.at_s) / PULSE_S, _WORD_KINDS.get(word.kind, INK), brush)
    if it.threshold and it.closed_s == NEVER and it.acted_s == NEVER:
        _vote_gauge(it, brush)
    _certificate(it, t_s, agents, brush)
    target = services(it.target)
    if target is not None and it.acted_s <= t_s and t_s < it.closed_s + FADE_S:
        _action(target, it, t_s, brush)


def _strength(it: IncidentTiming, t_s: float) -> float:
    """Return the brightness of the light beam that marks the failing service, from 0 to 1.

    It rises when the incident opens and fades when the incident closes.
    """
    if t_s < it.opened_s:
        return 0.0
    return smooth((t_s - it.opened_s) / 0.8) * (1.0 - smooth((t_s - it.closed_s) / FADE_S))


def _hue(it: IncidentTiming, t_s: float) -> Colour:
    return OK if it.recovered and t_s >= it.closed_s else BAD


def _beam(position: Floats, it: IncidentTiming, t_s: float, strength: float, brush: Brush) -> None:
    """Draw a beam from the service up to the agents, wider at its base and rippling upwards."""
    u = np.linspace(0.0, 1.0, _BEAM)
    positions = position + (CENTRE - position) * u[:, None]
    ripple = 1.0 if brush.still else 0.8 + 0.2 * np.sin(TWO_PI * (3.0 * u - 0.9 * t_s))
    opacities = strength * ripple * (0.3 - 0.2 * u)
    colour = np.tile(np.array(_hue(it, t_s), np.uint8), (_BEAM, 1))
    brush.splats.put(positions, shaded(colour, opacities), 0.3 - 0.16 * u)


TWO_PI = 2 * np.pi


def _shocks(
    position: Floats, it: IncidentTiming, t_s: float, strength: float, brush: Brush
) -> None:
    """Draw rings that spread outwards on the floor from the failing service."""
    hue = _hue(it, t_s)
    floor = position - np.array((0.0, 0.0, 0.2))
    for k in range(3):
        u = (k + 1) / 4 if brush.still else ((t_s - it.opened_s) / 2.7 + k / 3) % 1.0
        radius = 0.9 + 2.2 * u
        brush.bands.ring(
            floor, (radius, radius + 0.085 * (1.2 - u)), hue, strength * 0.85 * (1 - u) ** 1.3
        )


def _pulse(at: Floats, u: float, colour: Colour, brush: Brush) -> None:
    """Draw an expanding ring around an agent that has just reported on the incident or voted."""
    radius = 0.8 if brush.still else 0.55 + 0.95 * smooth(u)
    brush.bands.ring(at, (radius, radius + 0.06), colour, 0.9 * (1 - u), facing=True)


def _vote_gauge(it: IncidentTiming, brush: Brush) -> None:
    """Draw the plan at the centre of the agents' ring, with a gauge of accept and reject votes."""
    brush.heads.put(CENTRE[None], rgba(INK, 0.95)[None], 0.2, CUBE)
    rest = max(0, it.members - it.accepts - it.rejects)
    parts = [(it.accepts, OK, 0.95), (rest, DIM, 0.22), (it.rejects, BAD, 0.95)]
    brush.bands.gauge(CENTRE, (0.62, 0.8), it.members, parts, mark=it.threshold, ink=INK)


def _certificate(it: IncidentTiming, t_s: float, agents: PositionLookup, brush: Brush) -> None:
    """Draw how a plan gets authorized.

    The agents' signatures fly to the centre of the ring. Once a quorum has signed, the resulting
    certificate travels to the actuator.
    """
    landed = 0
    for word in it.signatures:
        u = (t_s - word.at_s) / FLY_S
        at = agents(word.who)
        if u >= 1.0:
            landed += 1
        elif u >= 0.0 and at is not None:
            _flying_signature(at, u, brush)
    signed = max(landed, it.quorum) if t_s >= it.sealed_s else landed
    if not signed or t_s >= it.acted_s + FALL_S or t_s >= it.closed_s:
        return
    position = _seal_position(it, t_s, brush)
    whole = t_s >= it.sealed_s
    rest = max(0, it.members - signed)
    parts = [(signed, GOLD, 1.0), (rest, DIM, 0.25)]
    brush.bands.gauge(
        position, (SEAL - 0.13, SEAL + 0.03), it.members, parts, mark=it.quorum, ink=INK
    )
    brush.heads.put(
        position[None], rgba(GOLD if whole else DIM, 0.95)[None], 0.3 if whole else 0.2, PLATE
    )
    brush.splats.put(position[None], rgba(GOLD, 0.32 if whole else 0.14)[None], 0.6)


def _flying_signature(at: Floats, u: float, brush: Brush) -> None:
    eased = 0.55 if brush.still else smooth(u)
    back = np.maximum(eased - np.arange(10) * 0.025, 0.0)[:, None]
    trail = at + (CENTRE - at) * back + np.array((0, 0, 0.7)) * (4 * back * (1 - back))
    gold = np.tile(np.array(GOLD, np.uint8), (10, 1))
    brush.splats.put(
        trail, shaded(gold, 0.3 * (1 - np.arange(10) / 10)), 0.13 - 0.01 * np.arange(10)
    )
    brush.heads.put(trail[:1], rgba(GOLD, 1.0)[None], 0.17, PLATE)


def _seal_position(it: IncidentTiming, t_s: float, brush: Brush) -> Floats:
    u = smooth((t_s - it.sealed_s) / CARRY_S)
    if brush.still:
        u = float(u >= 0.5)
    position: Floats = CENTRE + (ACTUATOR - CENTRE) * u
    return position


def _action(target: Floats, it: IncidentTiming, t_s: float, brush: Brush) -> None:
    """Draw a remediation action flying from the actuator to its target service.

    On arrival, draw an impact if the action succeeded, or a shattering effect if it did not.
    """
    u = (t_s - it.acted_s) / FALL_S
    if u < 1.0:
        eased = 0.6 if brush.still else smooth(u)
        back = np.maximum(eased - np.arange(18) * 0.02, 0.0)[:, None]
        trail = ACTUATOR + (target - ACTUATOR) * back
        gold = np.tile(np.array(GOLD, np.uint8), (18, 1))
        brush.splats.put(
            trail, shaded(gold, 0.55 * (1 - np.arange(18) / 18)), 0.26 - 0.012 * np.arange(18)
        )
        brush.heads.put(trail[:1], rgba(GOLD, 1.0)[None], 0.26, CUBE, (target - ACTUATOR)[None])
        return
    after = (t_s - it.struck_s) / STRIKE_S
    if it.outcome != DONE:
        _failed(target, it, after, brush)
    elif after < 1.0:
        radius = 1.0 if brush.still else 0.5 + 1.9 * smooth(after)
        brush.bands.ring(target, (radius, radius + 0.16 * (1 - after)), GOLD, 1.0 - after)
        brush.splats.put(target[None], rgba(GOLD, 0.6 * (1 - after))[None], 0.9)


def _failed(target: Floats, it: IncidentTiming, after: float, brush: Brush) -> None:
    """Draw a shattering effect above a service whose remediation failed or has an unknown outcome."""
    hue = BAD if it.outcome == NOT_DONE else WARN
    above = target + np.array((0.0, 0.0, 0.9))
    brush.bands.ring(above, (0.42, 0.52), hue, 0.95, facing=True, dashes=8)
    brush.heads.put(above[None], rgba(hue, 1.0)[None], 0.34, CROSS if hue is BAD else CUBE)
    if after < 1.0:
        splinters = np.arange(9) * TWO_PI / 9
        far = 0.3 if brush.still else 0.2 + 1.1 * smooth(after)
        fall = np.full(9, 0.0 if brush.still else -0.9 * after * after)
        around = np.stack([far * np.cos(splinters), far * np.sin(splinters), fall], axis=1)
        colour = np.tile(np.array(hue, np.uint8), (9, 1))
        brush.splats.put(above + around, shaded(colour, np.full(9, 0.7 * (1 - after))), 0.12)
