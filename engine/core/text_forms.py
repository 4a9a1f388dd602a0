"""Writes and reads the short texts that are the only form of a value in a released format. No I/O.

Each reader stands beside its writer, and the wording must not change. ``engine.core.exit_codes`` and
``engine.core.rejections`` do the same for the exits of processes and for rejected commands.
"""

import re


def instance_label(service: str, node: str) -> str:
    """Return the name of a service's instance for people, such as ``shop on app1``."""
    return f"{service} on {node}"


def has_instance_label(text: str, node: str, service: str = "") -> bool:
    """Check whether ``text`` has the label of an instance on ``node``, by default of any service."""
    return re.search(rf"{re.escape(instance_label(service, node))}(?![\w-])", text) is not None
