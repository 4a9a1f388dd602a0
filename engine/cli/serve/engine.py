"""``serve engine``: runs the message bus, agents, actuator and ledger without a UI."""

import argparse
import asyncio
import os
import pwd
import shlex
import sys
import time
from collections.abc import Generator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from engine.cli import CommandError
from engine.cli.common.component import (
    add_distributed_arguments,
    address,
    paths_of,
    prioritize,
    private_dir_of,
    run_component,
    swarm_size,
)
from engine.cli.common.extras import ensure
from engine.cli.common.instance_config import data_dir_for, pending_settings
from engine.cli.serve.agent import agent_id
from engine.config.loader import prepare, settings_of
from engine.consensus.cluster.bootstrap import (
    DISTRIBUTED_WAIT_S,
    agent_roster,
    bootstrap_cluster,
    publish_key,
)
from engine.consensus.cluster.genesis import ACTUATOR
from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.net.access import ListenConfig, is_loopback
from engine.core.net.certificates import own_certificate
from engine.core.paths import DataPaths
from engine.core.process import event_loop
from engine.core.process.exit_record import describe_error, read_exits, record_exit, recording_exit
from engine.core.process.instance_lock import acquire_instance_lock, lock_holder_pid, try_lock
from engine.core.process.release import release_running, restart_if_requested
from engine.core.process.supervisor import read_states
from engine.core.process.terminal import ends_with_terminal
from engine.core.signing import Ed25519Signer, KeyFileError
from engine.core.types import AuthorId
from engine.observe.fleet.manifest import read_manifest
from engine.server.data_dir.fencing import run_as_sole_owner
from engine.server.data_dir.ownership import (
    close_to_other_users,
    give_to_engine_user,
    isolate,
    reclaim_ownership,
)
from engine.server.isolation.processes import IsolatedProcesses
from engine.server.start import NOTIFIER, OPERATOR, DistributedSetup, run_engine, start_launcher
from engine.stream import local_instances
from engine.stream.remote_listener import request_remote_listener

DEFAULT_SIZE = 5
PAGE_WAIT_S = 20.0
KEY_BYTES = 32
"""Length of an Ed25519 public key."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--config",
        type=Path,
        metavar="FILE",
        help="read the services, telemetry sources and orchestrators from this settings file (see "
        "docs/how-to/operations.md)",
    )
    parser.add_argument(
        "--data-dir",
        type=Path,
        metavar="DIR",
        help=(
            "keep the ledger, keys and logs in this data directory; --config creates it "
            "(default: a directory named after the settings file, in your state directory)"
        ),
    )
    parser.add_argument(
        "--listen",
        type=address,
        default=("127.0.0.1", 0),
        metavar="HOST:PORT",
        help=(
            "listen for the console and other UI clients at this address (default: a free "
            "loopback port); other interfaces use TLS, with a self-signed certificate unless "
            "you set --tls-certificate"
        ),
    )
    parser.add_argument(
        "--remote-listen",
        type=address,
        metavar="HOST:PORT",
        help=(
            "also accept connections from users on other machines at this address, using TLS "
            "with a self-signed certificate"
        ),
    )
    parser.add_argument(
        "--tls-certificate",
        type=Path,
        metavar="FILE",
        help="use this PEM certificate chain for TLS (default: a self-signed certificate)",
    )
    parser.add_argument(
        "--tls-key",
        type=Path,
        metavar="FILE",
        help="read the private key of --tls-certificate from FILE",
    )
    parser.add_argument(
        "--name",
        action="append",
        default=[],
        metavar="HOST",
        help="accept requests that address the engine by this host name; can be repeated",
    )
    parser.add_argument(
        "--origin",
        action="append",
        default=[],
        help="accept connections from web pages with this origin; can be repeated",
    )
    parser.add_argument(
        "--agents", type=swarm_size, help="run this many agents, a multiple of 5 (default: 5)"
    )
    parser.add_argument(
        "--external",
        type=lambda text: text if text in (ACTUATOR, NOTIFIER) else agent_id(text),
        action="append",
        default=[],
        metavar="ID",
        help=(
            "do not start the agent with this ID, because you run it separately; 'actuator' "
            "skips the process that executes fixes, and 'notifier' the one that sends pages; "
            "can be repeated"
        ),
    )
    parser.add_argument(
        "--owner",
        metavar="USER",
        help=(
            "prepare to run the engine as the unprivileged OS user USER: create the data "
            "directory, make USER its owner and exit; needs root and --config. USER then runs "
            "'serve engine --data-dir DIR --external actuator'"
        ),
    )
    parser.add_argument(
        "--isolate",
        action="store_true",
        help=(
            "give each agent and the web server a system user of its own; needs root. Use it "
            "first with --owner, and then with --data-dir and '--external actuator'"
        ),
    )
    parser.add_argument(
        "--operator",
        type=_operator,
        action="append",
        default=[],
        metavar="NAME=KEY",
        help=(
            "register a first operator (a person who may approve fixes) by name and public "
            "key; needs --bus or --single-task (default: the engine creates a key)"
        ),
    )
    parser.add_argument(
        "--single-task",
        action="store_true",
        help=(
            "run as a replaceable task whose data directory is on a network file system: wait for "
            "the previous task, stop if another takes over, and start no drills or deployments"
        ),
    )
    add_distributed_arguments(parser)
    parser.add_argument(
        "--actuator",
        type=address,
        metavar="HOST:PORT",
        help=(
            "use the actuator (the process that executes fixes) at this address; needs "
            "--bus. You then start the actuator and all agents separately"
        ),
    )


def _operator(text: str) -> tuple[AuthorId, bytes]:
    name, _, key = text.partition("=")
    try:
        public_key = bytes.fromhex(key)
    except ValueError:
        public_key = b""
    if not name or len(public_key) != KEY_BYTES:
        raise argparse.ArgumentTypeError(
            f"{text!r} is not an operator. Use NAME=KEY, where KEY has {2 * KEY_BYTES} "
            "hexadecimal digits"
        )
    return AuthorId(name), public_key


def run(args: argparse.Namespace) -> int:
    """Run the engine until standard input closes."""
    if args.owner is not None:
        return _change_owner(args)
    with ExitStack() as at_exit:
        isolated = _give_up_root(args) if getattr(args, "isolate", False) else None
        paths, size = _prepare_instance(args, at_exit)
        code = _serve(args, paths, size, isolated)
    if isolated is None:  # Otherwise the service manager restarts the engine, as root.
        restart_if_requested()
    return code


@contextmanager
def _reporting_failure(paths: DataPaths) -> Generator[None]:
    """Record how the engine exits. In a restart loop, give its own notifier the time to page.

    A container's processes all end with the engine.
    """
    try:
        with recording_exit(paths.notifier_dir, "engine"):
            yield
    except Exception:
        is_looping = read_exits(paths.notifier_dir, "engine").loop_error(SystemClock().unix_ms())
        notifier = read_states(paths.processes).get("teller")
        if is_looping and notifier is not None and notifier.pid and not sys.stderr.isatty():
            time.sleep(PAGE_WAIT_S)
        raise


def _serve(
    args: argparse.Namespace, paths: DataPaths, size: int, isolated: IsolatedProcesses | None
) -> int:
    if (settings := settings_of(paths)) and (
        settings.aws or settings.secrets or (settings.notify and settings.notify.sns)
    ):
        ensure(("aws",), ("boto3",), install=True)
    prioritize(paths)
    host, port = args.listen
    certificate, key = args.tls_certificate, args.tls_key
    if not is_loopback(host) and certificate is None and key is None:
        certificate, key = own_certificate(paths.secrets)
    listen = ListenConfig(host, port, certificate, key, tuple(args.name), tuple(args.origin))
    if args.remote_listen is not None:
        request_remote_listener(paths, "{}:{}".format(*args.remote_listen))
    try:
        listen.check()
    except Malformed as error:
        raise CommandError(str(error), exit_code=2) from None
    if args.bus:
        # No deployments or drills: this machine lacks what they need.
        everybody = [agent for agent, _ in agent_roster(size)]
        distributed = DistributedSetup(args.bus, args.actuator, dict(args.operator))
        engine = run_engine(paths, size, everybody, listen, distributed=distributed)
    elif _is_single_task(args):
        engine = run_engine(paths, size, args.external, listen, operators=dict(args.operator))
        engine = run_as_sole_owner(paths.engine, engine)
    else:
        # main.py injects both, so the engine does not depend on cloud or fault-injection code.
        deployer, drills = args.make_deployer(args.config), args.make_drills(paths)
        engine = run_engine(paths, size, args.external, listen, deployer, drills, isolated=isolated)
    release_running()  # Record the running release before another one can be installed.
    registration = _register(args, paths)
    try:
        return run_component(engine, event_loop.run)
    finally:
        if registration is not None:
            registration.unlink(missing_ok=True)


def _register(args: argparse.Namespace, paths: DataPaths) -> Path | None:
    """Register this instance so that commands find it without ``--data-dir``.

    Return the registration file, which the caller deletes on exit, or None if none was written.
    """
    if args.config is not None:
        return local_instances.register(paths, os.getpid())
    if not paths.settings.exists():
        return None  # The demo's launcher has registered it.
    try:
        registration = local_instances.register(paths, os.getpid())
    except OSError as error:
        # A service account may have no home directory.
        print(
            f"data directory {paths.root}; other commands need --data-dir, because "
            f"registering it failed: {error}",
            flush=True,
        )
        return None
    print(f"data directory {paths.root}; open the console with: {COMMAND} console", flush=True)
    print(f"for a link to the web interface, run: {COMMAND} web", flush=True)
    return registration


def _is_single_task(args: argparse.Namespace) -> bool:
    return getattr(args, "single_task", False)


def _take_over(paths: DataPaths, args: argparse.Namespace, at_exit: ExitStack) -> None:
    """Become the data directory's only engine, whose end ``at_exit`` then records."""
    if not args.bus:
        _lock_data_dir(paths, args)
    at_exit.enter_context(_reporting_failure(paths))


def _lock_data_dir(paths: DataPaths, args: argparse.Namespace) -> None:
    """Lock the data directory against other engines until this process exits.

    Raises:
        CommandError: Another engine already holds the lock.
    """
    paths.make_private(paths.engine)
    if _is_single_task(args):
        asyncio.run(acquire_instance_lock(paths.engine, "engine", DISTRIBUTED_WAIT_S))
        return
    if try_lock(paths.engine):
        if os.geteuid() == 0:
            reclaim_ownership(paths)  # Root's processes must not work in other users' directories.
        return
    pid = lock_holder_pid(paths.engine)
    raise CommandError(
        f"an engine{f' (pid {pid})' if pid else ''} already uses this data directory. "
        f"View it with {COMMAND} console --data-dir {shlex.quote(str(paths.root))}, or "
        f"stop it first{f': kill {pid}' if pid else ''}"
    )


def _give_up_root(args: argparse.Namespace) -> IsolatedProcesses:
    is_prepared = args.data_dir is not None and DataPaths(args.data_dir).is_isolated
    if os.geteuid() or args.config or not is_prepared or ACTUATOR not in args.external:
        raise CommandError(
            "--isolate needs root, '--external actuator' and a --data-dir that was prepared with "
            "'--config FILE --owner USER --isolate'",
            exit_code=2,
        )
    assert args.data_dir is not None
    args.data_dir = args.data_dir.absolute()
    return start_launcher(DataPaths(args.data_dir))


def _change_owner(args: argparse.Namespace) -> int:
    try:
        account = pwd.getpwnam(args.owner)
    except KeyError:
        raise CommandError(
            f"--owner: the user {args.owner!r} does not exist", exit_code=2
        ) from None
    if args.config is None or os.geteuid():
        raise CommandError("--owner needs --config and must run as root", exit_code=2)
    paths = DataPaths(args.data_dir or data_dir_for(args.config))
    isolates = getattr(args, "isolate", False)
    if paths.is_isolated and not isolates:
        reclaim_ownership(paths)
    close_to_other_users(paths)
    try:
        paths, size = _prepare_instance(args, ExitStack())
    except CommandError as error:
        record_exit(
            paths.notifier_dir, ACTUATOR, describe_error(error)
        )  # It starts after this step.
        raise
    if not isolates:
        give_to_engine_user(paths, account.pw_uid, account.pw_gid)
        return 0
    if not (paths.genesis.exists() or (paths.actuator / paths.genesis.name).exists()):
        _bootstrap_as_root(paths, size)
    isolate(paths, account.pw_uid, account.pw_gid)
    return 0


def _bootstrap_as_root(paths: DataPaths, size: int) -> None:
    """Create all keys and the genesis, so that no unprivileged process chooses the members."""
    homes = {AuthorId(agent): paths.agent(agent) for agent, _ in agent_roster(size)}
    for author, home in (homes | {ACTUATOR: paths.actuator}).items():
        paths.make_private(home)
        publish_key(paths, author, Ed25519Signer.load_or_create(home / "key"))
    name = read_manifest(paths.manifest).name
    asyncio.run(bootstrap_cluster(paths, name, size, [OPERATOR], with_probe=False))


def _prepare_instance(args: argparse.Namespace, at_exit: ExitStack) -> tuple[DataPaths, int]:
    """Return the data directory paths and the number of agents.

    If ``--config`` is given, first set up the data directory from that settings file.
    """
    if bool(args.bus) != (args.actuator is not None):
        raise CommandError(
            "--bus and --actuator must be used together; give both or neither", exit_code=2
        )
    if args.operator and not (args.bus or _is_single_task(args)):
        raise CommandError(
            "--operator needs --bus. Without --bus, the owner of the data directory is "
            "the operator",
            exit_code=2,
        )
    if args.config is None:
        if args.data_dir is None:
            raise CommandError("either --config FILE or --data-dir DIR is required", exit_code=2)
        paths = paths_of(args)
        _take_over(paths, args, at_exit)
        settings = settings_of(paths) if args.agents is None else None
        return paths, args.agents or (settings.agents if settings is not None else DEFAULT_SIZE)
    try:
        root = args.data_dir or data_dir_for(args.config)
        paths = DataPaths(root, private_dir_of(args)).make()
        if args.owner is None:
            _take_over(paths, args, at_exit)  # Lock before rewriting its files.
        # With --owner, root would have to open the ledger of the engine's user.
        notes = [] if args.owner else [*pending_settings(paths, args.config).lines(args.config)]
        settings = prepare(args.config, paths)
        if not args.operator:
            publish_key(paths, OPERATOR, Ed25519Signer.load_or_create(paths.operator_key))
        swarm_size(str(settings.agents))
    except (Malformed, KeyFileError) as error:
        raise CommandError(str(error), exit_code=2) from None
    except (OSError, argparse.ArgumentTypeError) as error:
        raise CommandError(f"{args.config}: {error}", exit_code=2) from None
    if notes:
        print(*notes, sep="\n")
    # With a data directory that other machines share, the console finds the engine through the
    # local registry.
    screens = (
        f"{COMMAND} console --data-dir {root}" if paths.apart is None else f"{COMMAND} console"
    )
    print(f"data directory {root}; open the console with: {screens}", flush=True)
    print(f"for a link to the web interface, run: {COMMAND} web", flush=True)
    if not settings.aws:  # An installed service would not have the user's credentials.
        _print_lifetime(args.config)
    return paths, settings.agents


def _print_lifetime(config: Path) -> None:
    """Print how long the engine runs and how to install it, unless it runs in the background."""
    if ends_with_terminal():
        lifetime = "the engine stops when this terminal closes"
    elif os.getsid(0) != os.getpid():  # A service or a detached engine leads its own session.
        lifetime = "the engine runs in the foreground until it is stopped"
    else:
        return
    install = f"{COMMAND} connect --install {config}"
    print(f"{lifetime}. To install it as a service, run: {install}", flush=True)
