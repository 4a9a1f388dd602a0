"""``access authorize``: creates the key with which an API client may propose actions."""

import argparse
from pathlib import Path

from engine.cli import CommandError
from engine.cli.common.engine_selection import add_engine_arguments, select_engine
from engine.cli.common.operator_client import OperatorClient, run_engine_request
from engine.cli.common.submit import (
    fetch_config_status,
    require_current_format,
    require_role,
    submit_and_wait,
    wait_for_next_epoch,
)
from engine.consensus.cluster.epoch_config import sign_key_claim
from engine.core.installation import COMMAND
from engine.core.paths import DataPaths
from engine.core.signing import Ed25519Signer
from engine.core.types import AuthorId, ClientAuthorized, ClientScope, CommandId, OperatorRole
from engine.stream.saved_engines import NAME_RULE, is_name

TIMEOUT_S = 90.0


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "name", help="give the API client this name; its proposals are recorded under it"
    )
    parser.add_argument(
        "--key-file",
        type=Path,
        metavar="FILE",
        help="write the client's private key to this new file (default: a file in the data "
        "directory, whose path is printed)",
    )
    add_engine_arguments(parser)


def run(args: argparse.Namespace) -> int:
    """Create a key, and register it in the ledger with the scope ``propose``.

    Raises:
        CommandError: No client was authorized. The message gives the reason and the fix.
    """
    if not is_name(args.name):
        raise CommandError(f"{args.name!r} is not a valid name: {NAME_RULE}", exit_code=2)
    where = select_engine(args)
    if not isinstance(where, DataPaths):
        raise CommandError(
            "an API client works only on the engine's machine, so run this command there",
            exit_code=2,
        )
    run_engine_request(lambda: _authorize(where, AuthorId(args.name), args.key_file))
    return 0


async def _authorize(paths: DataPaths, name: AuthorId, chosen: Path | None) -> None:
    client = OperatorClient(paths)
    status = await fetch_config_status(client)
    require_current_format(status)
    require_role(status, client.operator.name, OperatorRole.GOVERN)
    if name in status.clients:
        raise CommandError(
            f"{name} already has a key. To issue a new one, first run: "
            f"{COMMAND} access revoke {name}"
        )
    file = chosen or paths.client_key(name)
    signer = _create_key(file, may_replace=chosen is None)

    def authorized(command: CommandId) -> ClientAuthorized:
        claim = sign_key_claim(name, client.operator.cluster, client.operator.epoch, signer)
        return ClientAuthorized(command, name, signer.public_key, claim, (ClientScope.PROPOSE,))

    try:
        ordered = await submit_and_wait(client, authorized, TIMEOUT_S)
    except BaseException:
        file.unlink(missing_ok=True)
        raise
    await wait_for_next_epoch(client, ordered, print, TIMEOUT_S)
    print(f"{name} may now propose actions. The agents vote on each, and a person must approve it.")
    print(f"Key file: {file}")
    print(f"To revoke the key, run: {COMMAND} access revoke {name}")


def _create_key(file: Path, *, may_replace: bool) -> Ed25519Signer:
    try:
        if may_replace:
            file.unlink(missing_ok=True)  # The key of a revoked client cannot be used again.
        elif file.exists() or file.is_symlink():
            raise CommandError(f"{file} already exists. Name a new file", exit_code=2)
        return Ed25519Signer.load_or_create(file)
    except OSError as error:
        raise CommandError(f"{file}: cannot write the key: {error.strerror}") from None
