"""The hosts of a fleet in the scene: their services, their state, their rings and labels. No I/O."""

from typing import NamedTuple

import numpy as np

from controlroom.window.scene.bands import Bands
from controlroom.window.scene.camera import SceneCamera
from controlroom.window.scene.fleet import FORWARD, FleetLayout
from controlroom.window.scene.label_layout import Label, LabelSide
from controlroom.window.scene.palette import BAD, DIM, HEALTH, INK, LINE, Colour
from engine.core.quantities import pluralize
from engine.stream.state import Health, NodeRole, ScreenState


class HostAppearance(NamedTuple):
    """How a host's state is shown."""

    glyph: str = ""
    words: str = ""
    colour: Colour = INK
    dashes: int = 0


def services_by_host(state: ScreenState) -> dict[str, tuple[str, ...]]:
    """Return the services of each host, or nothing if the fleet has only one host."""
    names = {it.name for it in state.nodes.values() if it.role is not NodeRole.MONITOR}
    names |= {it.node for it in state.services.values()}
    rows = sorted(state.services.values(), key=lambda it: it.label)
    found = {host: tuple(it.name for it in rows if it.node == host) for host in sorted(names)}
    return found if len(found) > 1 else {}


def host_appearance(state: ScreenState, name: str) -> HostAppearance:
    """Return the look of a host. One that sends nothing never looks healthy."""
    node, usage = state.nodes.get(name), state.hosts.get(name)
    if node is not None and not node.reachable:
        return HostAppearance(HEALTH[Health.BROKEN].glyph, "unreachable", BAD, 10)
    if usage is None or usage.health is Health.OK:
        return HostAppearance()
    status = HEALTH[usage.health]
    words = usage.note if usage.health is Health.UNKNOWN else status.word
    return HostAppearance(status.glyph, words, status.colour, 24)


def draw_hosts(plan: FleetLayout, state: ScreenState, bands: Bands) -> None:
    """Draw a disc with a ring under the services of each host. The ring is dashed unless all is well."""
    for it in plan.hosts:
        appearance = host_appearance(state, it.name)
        colour, width = (appearance.colour, 0.1) if appearance.dashes else (LINE, 0.04)
        bands.ring(it.centre, (0.0, it.radius), colour, 0.1)
        bands.ring(it.centre, (it.radius, it.radius + width), colour, 0.9, dashes=appearance.dashes)


def host_labels(plan: FleetLayout, state: ScreenState, eye: SceneCamera) -> list[Label]:
    """Return a label at the outer edge of each host's ring, with its state and its number of agents."""
    away = np.array((-eye.right[1], eye.right[0], 0.0))
    middle, found = np.array((0.0, -FORWARD, 0.0)), []
    for it in plan.hosts:
        appearance = host_appearance(state, it.name)
        agents = sum((row.node_name or NodeRole.ENGINE) == it.name for row in state.agents.values())
        counted = pluralize(agents, "agent") if agents else ""
        is_near = float(np.dot(it.centre - middle, away)) < -0.5 * it.radius
        x, y, z = map(float, it.centre + it.radius * (-away if is_near else away))
        found.append(
            Label(
                f"host:{it.name}",
                (x, y, z),
                " · ".join(
                    filter(
                        None,
                        (f"{appearance.glyph} host {it.name}".strip(), appearance.words, counted),
                    )
                ),
                "",
                appearance.colour if appearance.dashes else DIM,
                2,
                (LabelSide.BELOW if is_near else LabelSide.ABOVE, LabelSide.RIGHT, LabelSide.LEFT),
            )
        )
    return found
