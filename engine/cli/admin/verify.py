"""``admin verify``: verifies a ledger, a certificate or proof of a faulty agent offline.

It trusts only the public keys in the given genesis files (initial cluster configurations), or those
pinned on this machine when a cluster was bootstrapped.
"""

import argparse
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

from engine.cli import CommandError
from engine.consensus.cluster.bootstrap import check_pins, trust_directory
from engine.consensus.cluster.certificate import (
    certificate_digest,
    certificate_rejection_reason,
    signers_of,
)
from engine.consensus.cluster.epoch_config import describe_epoch_changes
from engine.consensus.cluster.epoch_history import keys_and_policy_in
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.cluster.policy import Rules
from engine.consensus.commit_certificate import InvalidProof, Seal
from engine.consensus.evidence import ByzantineEvidence
from engine.consensus.ledger.audit import Auditor
from engine.consensus.ledger.byzantine_evidence import is_valid_evidence
from engine.consensus.ledger.epoch_file import (
    EPOCHS_FILE_NAME,
    read_epoch_configs,
    read_unverified_epoch_proofs,
)
from engine.consensus.ledger.export import LedgerStream, export_to, stream_from_export
from engine.consensus.ledger.reading import open_any, read_keys
from engine.consensus.ledger.verify import LedgerVerifier
from engine.core.codec import Malformed
from engine.core.signing import Ed25519Verifier
from engine.core.types import Certificate
from engine.observe.fleet.manifest import Manifest
from engine.reports.incidents.postmortem.escaping import plain

DYNAMODB = "dynamodb:"
"""Prefix of a path that names a DynamoDB table. policy.toml and fleet.toml are then read from the working directory."""
SEAL_WAIT_S = 15.0
"""How long a ledger that is being written gets to be sealed. Agents add entries for a few seconds after an incident."""
SEAL_POLL_S = 0.5


class VerificationFailed(Exception):
    """A verification check failed. The message describes the failure."""


class _NotSealedYet(VerificationFailed):
    """The ledger's newest entries are valid, but a quorum of agents has not yet signed for them."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--trust",
        type=Path,
        metavar="KEYS",
        help=(
            "trust only the public keys in this file: an instance's genesis.json, or a list "
            "of them (default: the keys saved on this machine when the instance was created)"
        ),
    )
    parser.add_argument(
        "--unsealed",
        action="store_true",
        help=(
            "accept a ledger (audit log) that is still being written; missing entries at its "
            "end cannot be detected"
        ),
    )
    parser.add_argument(
        "--export",
        type=Path,
        metavar="FILE",
        help="also write the verified ledger to FILE in canonical form, which is identical on every machine",
    )
    parser.add_argument(
        "path",
        type=Path,
        metavar="LEDGER|CERTIFICATE|EVIDENCE",
        help=(
            "verify this ledger (audit log) or exported signed decision; for a ledger's "
            "copy in DynamoDB, give dynamodb:TABLE or dynamodb:TABLE/CLUSTER_ID"
        ),
    )


def run(args: argparse.Namespace) -> int:
    """Verify a ledger, certificate or evidence file, and print one line per check."""
    _require_readable(args.path)
    try:
        for line in _verify_when_sealed(args.path, args.trust, unsealed=args.unsealed):
            # The file is untrusted, and so are the names in it.
            print(f"ok    {plain(line)}")
        if args.export is not None:
            print(f"ok    {export(args.path, args.export)}")
    except (VerificationFailed, Malformed) as error:
        print(f"FALSE {plain(str(error))}")
        raise CommandError(f"{args.path} failed verification") from None
    return 0


def _verify_when_sealed(path: Path, trust: Path | None, *, unsealed: bool) -> Iterator[str]:
    """Yield the results of verifying a ledger, and retry while its newest entries await signatures.

    A running engine is about to store those signatures (the seal) from a quorum of agents.
    """
    deadline, printed = time.monotonic() + SEAL_WAIT_S, set[str]()
    while True:
        try:
            for line in verify(path, trust, unsealed=unsealed):
                if line not in printed:
                    printed.add(line)
                    yield line
        except _NotSealedYet:
            if time.monotonic() >= deadline or not _is_being_written(path):
                raise
            time.sleep(SEAL_POLL_S)
        else:
            return


def _is_being_written(path: Path) -> bool:
    """Check whether the ledger's SQLite write-ahead log has changed recently."""
    try:
        return time.time() - Path(f"{path}-wal").stat().st_mtime < SEAL_WAIT_S
    except OSError:
        return False


def _require_readable(path: Path) -> None:
    """Raise ``CommandError`` if the file cannot be opened, which is not a verification failure."""
    if str(path).startswith(DYNAMODB):
        return
    try:
        path.open("rb").close()
    except OSError as error:
        is_missing = isinstance(error, FileNotFoundError)
        fact = "the file is missing" if is_missing else f"cannot read the file: {error.strerror}"
        raise CommandError(
            f"{path}: {fact}. Name a ledger (engine/ledger.sqlite in the data directory), "
            "an export, a certificate or an evidence file."
        ) from None


def verify(path: Path, trust: Path | None, *, unsealed: bool = False) -> Iterator[str]:
    """Verify the ledger, certificate or evidence at ``path``, and yield a line for each check passed.

    Raises:
        VerificationFailed: A check failed, so the remaining checks would prove nothing.
        Malformed: A required file cannot be read.
    """
    found = _read(path)
    match found:
        case LedgerStream():
            yield from _verify_ledger(found, path, trust, unsealed=unsealed)
        case Certificate():
            yield from _verify_certificate(found, path, trust)
        case ByzantineEvidence():
            yield from _verify_evidence(found, path, trust)


def export(ledger: Path, target: Path) -> str:
    """Write ``ledger`` to ``target`` in canonical form, and return a confirmation message.

    Raises:
        VerificationFailed: The file is not a ledger.
        Malformed: The file cannot be read.
    """
    found = _read(ledger)
    if not isinstance(found, LedgerStream):
        raise VerificationFailed("only a ledger can be exported")
    export_to(target, found)
    return f"exported to {target}"


def _read(path: Path) -> LedgerStream | Certificate | ByzantineEvidence:
    """Read the ledger, certificate or evidence at ``path``, which is a file or a DynamoDB table.

    Raises:
        VerificationFailed: The table cannot be read, or holds several ledgers.
        Malformed: The file is not of a kind that can be verified.
    """
    if not str(path).startswith(DYNAMODB):
        return open_any(path)
    # boto3 takes half a second to import.
    from engine.consensus.ledger.dynamodb import clusters_in, read_mirror
    from engine.core.aws.clients import AWS_ERRORS, client, error_code

    table, _, cluster = str(path).removeprefix(DYNAMODB).partition("/")
    try:
        dynamodb = client("dynamodb")
        found = [it for it in clusters_in(dynamodb, table) if it.hex().startswith(cluster)]
        if len(found) != 1:
            names = ", ".join(it.hex()[:12] for it in found) or "none"
            raise VerificationFailed(
                f"{table}: select one ledger with dynamodb:{table}/CLUSTER. Clusters in "
                f"the table: {names}"
            )
        return stream_from_export(read_mirror(dynamodb, table, found[0]))
    except AWS_ERRORS as error:
        raise VerificationFailed(f"{table}: {error_code(error)}: {error}") from None


# --- Trusted keys ---------------------------------------------------------------------------------


def _trusted(trust: Path | None) -> tuple[list[Genesis], str]:
    """Return the trusted initial cluster configurations, and a phrase that says where they came from.

    They are read from the given file or, if that is None, from the keys pinned on this machine.
    """
    if trust is not None:
        return read_keys(trust), f"in {trust}"
    directory = trust_directory()
    pinned = [genesis for path in sorted(directory.glob("*.json")) for genesis in read_keys(path)]
    if not pinned:
        raise VerificationFailed(
            f"no keys are pinned in {directory}. Select the trusted keys with --trust KEYS"
        )
    return pinned, f"pinned on this machine in {directory}"


def _trusted_genesis(cluster: bytes, trust: Path | None) -> tuple[Genesis, str]:
    """Return the trusted initial configuration of the cluster with the given ID, and a summary line.

    A cluster's ID is the hash of that whole configuration.
    """
    geneses, source = _trusted(trust)
    for genesis in geneses:
        if genesis.cluster == cluster:
            return genesis, (
                f"cluster {cluster.hex()[:12]} ({genesis.name}, {genesis.n} agents, "
                f"quorum {genesis.quorum}): its keys are {source}"
            )
    raise VerificationFailed(
        f"cluster {cluster.hex()[:12]} is not among the {len(geneses)} trusted clusters "
        f"whose keys are {source}. A key was replaced, or the file belongs to another "
        "cluster"
    )


def _epoch_configs(genesis: Genesis, path: Path) -> Sequence[Genesis]:
    """Return the cluster's configurations in order: the initial one, then each verified later one.

    The later ones are read from the epochs file in the directory of ``path`` or its parent.
    """
    for directory in (path.absolute().parent, path.absolute().parent.parent):
        epochs_file = directory / EPOCHS_FILE_NAME
        # Skip the epoch configurations of another cluster, even a trusted one.
        if any(
            began.epoch_config.cluster == genesis.cluster
            for began in read_unverified_epoch_proofs(epochs_file)
        ):
            return read_epoch_configs(epochs_file, genesis, Ed25519Verifier())
    return [genesis]


def _describe_epoch(epoch_config: Genesis, before: Genesis, bootstrap_rules: Rules) -> str:
    return (
        f"epoch {epoch_config.epoch} from entry {epoch_config.base[0] + 1}, requested by an "
        f"operator and signed by a quorum of epoch {before.epoch}: "
        f"{describe_epoch_changes(epoch_config, before, bootstrap_rules)}"
    )


# --- Ledgers --------------------------------------------------------------------------------------


def _seal_of(ledger: LedgerStream, *, unsealed: bool) -> Seal | None:
    """Return the seal, a quorum's signed statement of where the ledger ends, or None if there is none.

    Raises:
        VerificationFailed: The ledger has entries after the seal, and the caller does not allow that.
    """
    seal = ledger.seal
    if seal is None or seal.sequence_number >= ledger.count:
        return seal
    if unsealed:
        return None
    raise _NotSealedYet(
        f"entries {seal.sequence_number + 1} to {ledger.count} are valid, but no quorum "
        "has sealed the end of the ledger yet. On a running instance this takes seconds, "
        "so run this command again. To accept the ledger as it is, add --unsealed"
    )


def _verify_ledger(
    ledger: LedgerStream, path: Path, trust: Path | None, *, unsealed: bool
) -> Iterator[str]:
    genesis, trusted = _trusted_genesis(ledger.genesis.cluster, trust)
    yield trusted
    verifier = Ed25519Verifier()
    bootstrap_config: tuple[Rules, Manifest] | Exception
    try:
        bootstrap_config = _bootstrap_config(path, genesis)
    except (VerificationFailed, Malformed) as error:
        bootstrap_config = error  # Raised later, after the ledger itself is verified.
    try:
        checked = LedgerVerifier(genesis, genesis.author_keys(), verifier)
        auditor = None
        if not isinstance(bootstrap_config, Exception):
            auditor = Auditor(genesis, *bootstrap_config, verifier)
        count = 0
        for entry in ledger:
            for submission in checked.take(entry):
                count += 1
                if auditor is not None:
                    auditor.take(entry.sequence_number, submission, checked.epochs.epoch_configs)
        report = checked.end(_seal_of(ledger, unsealed=unsealed), require_seal=not unsealed)
    except InvalidProof as error:
        raise VerificationFailed(str(error)) from None
    end = "a quorum sealed its end" if report.sealed else "its end is NOT sealed"
    yield (
        f"{report.entries} entries, each committed by a quorum; hash chain and signatures are "
        f"valid; {end}"
    )
    if isinstance(bootstrap_config, Exception):
        raise bootstrap_config
    assert auditor is not None, "the auditor exists whenever the bootstrap files do"
    yield "policy, action catalogue and fleet manifest match the hashes in the genesis"
    for epoch_config in report.epoch_configs[1:]:
        before = report.epoch_configs[epoch_config.epoch - 1]
        yield _describe_epoch(epoch_config, before, bootstrap_config[0])
    audit = auditor.result()
    if audit.objections:
        more = len(audit.objections) - 1
        raise VerificationFailed(
            audit.objections[0] + (f" (and {more} more errors)" if more else "")
        )
    yield (
        f"{count} submissions replayed: {audit.incidents} incidents, "
        f"{len(audit.certificates)} certificates, each signed by a quorum"
    )
    for certificate in audit.certificates:
        yield _describe_certificate(certificate, report.epoch_configs[certificate.body.epoch])
    by_node = ", ".join(f"{count} from {node}" for node, count in audit.node_actions)
    nodes = f" and from other nodes ({by_node})" if by_node else ""
    yield (
        f"{audit.actions} action reports from the actuator{nodes}, each for a step of a "
        "complete certificate"
    )
    if audit.offline_actions:
        yield (
            f"{audit.offline_actions} action reports from disconnected nodes, each covered by "
            "a permit"
        )


def _bootstrap_config(ledger: Path, genesis: Genesis) -> tuple[Rules, Manifest]:
    """Read the cluster's initial policy and service list from the ledger's directory or its parent."""
    for directory in (ledger.absolute().parent, ledger.absolute().parent.parent):
        policy, manifest = directory / "policy.toml", directory / "fleet.toml"
        if policy.is_file() and manifest.is_file():
            return check_pins(genesis, policy, manifest)
    raise VerificationFailed(
        f"{ledger.parent}: policy.toml and fleet.toml are missing. They are needed to "
        "replay the ledger; copy them here from the data directory"
    )


# --- Certificates and evidence --------------------------------------------------------------------


def _verify_certificate(certificate: Certificate, path: Path, trust: Path | None) -> Iterator[str]:
    genesis, trusted = _trusted_genesis(certificate.body.cluster, trust)
    yield trusted
    epochs = _epoch_configs(genesis, path)
    if (epoch_config := keys_and_policy_in(epochs, certificate.body.epoch)) is None:
        raise VerificationFailed(
            f"the certificate is from epoch {certificate.body.epoch}, but only epochs up "
            f"to {epochs[-1].epoch} can be verified here. Copy {EPOCHS_FILE_NAME} from the "
            "data directory next to the certificate"
        )
    objection = certificate_rejection_reason(certificate, epoch_config, Ed25519Verifier())
    if objection:
        raise VerificationFailed(f"the certificate {objection}")
    yield _describe_certificate(certificate, epoch_config)


def _verify_evidence(evidence: ByzantineEvidence, path: Path, trust: Path | None) -> Iterator[str]:
    """Verify evidence that an agent signed conflicting messages.

    The evidence does not name its cluster, so the keys of each trusted cluster are tried in turn.
    """
    geneses, source = _trusted(trust)
    for genesis in geneses:
        epoch_configs = _epoch_configs(genesis, path)
        if is_valid_evidence(evidence, epoch_configs, Ed25519Verifier()):
            yield (
                f"the evidence proves {evidence.kind} by {evidence.culprit} of cluster "
                f"{genesis.cluster.hex()[:12]}; its keys are {source}"
            )
            return
    raise VerificationFailed(
        f"the two messages prove no fault of any agent in the {len(geneses)} clusters {source}"
    )


def _describe_certificate(certificate: Certificate, epoch_config: Genesis) -> str:
    body = certificate.body
    signers = signers_of(certificate, epoch_config, Ed25519Verifier())
    return (
        f"certificate {certificate_digest(body).hex()[:12]}: {body.incident}, attempt "
        f"{body.attempt}, decided at entry {body.sequence_number}, "
        f"signed by {', '.join(signers)}"
    )
