"""Reads the policy and the fleet manifest that belong to a ledger file."""

from pathlib import Path

from engine.consensus.cluster.bootstrap import check_pins
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.cluster.policy import Rules, read_rules
from engine.core.codec import Malformed
from engine.observe.fleet.manifest import Manifest, read_manifest


def read_bootstrap_files(ledger: Path, genesis: Genesis) -> tuple[Rules, Manifest, list[str]]:
    """Read ``policy.toml`` and ``fleet.toml`` from the ledger's directory or its parent.

    Also return a list of warnings, which is non-empty if the files differ from those that the
    cluster was bootstrapped with.

    Raises:
        Malformed: The files are missing.
    """
    directory = ledger.absolute().parent
    for candidate in (directory, directory.parent):
        policy, fleet = candidate / "policy.toml", candidate / "fleet.toml"
        if policy.is_file() and fleet.is_file():
            try:
                return *check_pins(genesis, policy, fleet), []
            except Malformed:
                doubt = (
                    "the policy, catalogue or fleet differs from the one recorded in the genesis"
                )
                return read_rules(policy), read_manifest(fleet), [doubt]
    raise Malformed(
        f"{ledger}: policy.toml and fleet.toml are not next to the ledger; copy them from "
        "its data directory"
    )
