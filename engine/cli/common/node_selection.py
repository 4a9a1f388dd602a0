"""Lets a command on a node use the node's own key, if the user has no other way to an engine."""

import argparse
import os
from typing import TYPE_CHECKING

from engine.cli import CommandError
from engine.cli.common.engine_selection import select_engine
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.core.signing import KeyFileError
from engine.server.nodes.directories import local_node_dirs
from engine.stream.remote import RemoteEngine

if TYPE_CHECKING:
    from engine.server.nodes.engine_link import EngineLink


def select_engine_or_node(args: argparse.Namespace) -> DataPaths | RemoteEngine:
    """Return what ``select_engine`` returns, or else this node's link to its engine.

    Raises:
        CommandError: There is no engine, or this machine is a node of several swarms.
    """
    if args.data_dir is not None:
        paths = DataPaths(args.data_dir.resolve())
        return _link(paths) if _has_joined(paths) else select_engine(args)
    try:
        return select_engine(args)
    except CommandError:
        if args.connect or not (links := local_node_links()):
            raise
    if len(links) > 1:
        choices = " or ".join(f"--data-dir {it.paths.root}" for it in links)
        raise CommandError(f"this host is a node of several swarms; add {choices}", exit_code=2)
    return links[0]


def local_node_links() -> list[EngineLink]:
    """Return a link for each swarm that this user has joined this machine to.

    Raises:
        CommandError: A node's key cannot be used.
    """
    return [_link(it) for it in map(DataPaths, local_node_dirs()) if _has_joined(it)]


def _has_joined(paths: DataPaths) -> bool:
    return os.access(paths.node_membership, os.F_OK) and os.access(paths.genesis, os.F_OK)


def _link(paths: DataPaths) -> EngineLink:
    # Importable only where a node can run.
    from engine.server.nodes.engine_link import EngineLink
    from engine.server.nodes.membership import NodeCredentials

    try:
        return EngineLink(NodeCredentials(paths))
    except (Malformed, KeyFileError) as error:
        raise CommandError(str(error)) from None
