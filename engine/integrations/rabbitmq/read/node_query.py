"""Queries a local RabbitMQ node that has no management API, with Erlang's ``erl_call``.

The tool logs in as ``rabbitmqctl`` does, with the cookie of the broker's user. It starts no Erlang
runtime and no port mapper, and never creates a cookie.
"""

import base64
import os
import posixpath
from itertools import pairwise
from typing import NamedTuple

from engine.observe.checks.container_commands import container_commands
from engine.observe.checks.datastores.profile import ServerProcess, profile_of
from engine.observe.checks.datastores.queue_reading import MAX_QUEUES
from engine.observe.checks.datastores.read.access import (
    AccessDeniedError,
    LoginRejectedError,
    StoreError,
)
from engine.observe.checks.datastores.read.processes import tcp_listeners
from engine.observe.host import files, identity
from engine.observe.host.effects import ProgramTest
from engine.observe.host.local import HOST
from engine.observe.host.processes import (
    arguments_of,
    confinement_of,
    environment_of,
    inner_id,
    network_of,
    path_in_root,
    proc_link,
    proc_path,
)
from engine.observe.host.users import User, controller_of

DISTRIBUTION_PORT = 25_672
TIMEOUT_S = 10.0
"""Longer than the tool's own limit, which also holds in a container, and than those in the query."""
_OPTIONS = ("-R", "-timeout", "8", "-fetch_stdout", "-no_result_term", "-e")
"""With -R, the node names its client and reuses the name. Each new name would be a permanent atom."""

# The text is constant, so it adds atoms to the node only once. The reply has the management API's
# field names. A node without that plugin counts no deliveries, so they are derived from Entered: a
# classic queue's next sequence number, or a quorum queue's Raft index. Publishing raises that
# number and the length alike, so their difference changes only when messages leave.
_QUERY = """
Get = fun proplists:get_value/2,
Try = fun(Read, Default) -> try Read() catch _:_ -> Default end end,
Limited = fun(Read, Ms) ->
  {Pid, Ref} = spawn_monitor(fun() -> exit({done, Try(Read, null)}) end),
  {ok, Timer} = timer:kill_after(Ms, Pid),
  fun() -> receive {'DOWN', Ref, _, _, Exit} ->
    timer:cancel(Timer), case Exit of {done, Value} -> Value; _ -> null end end end
end,
Number = fun(Read) -> Try(fun() -> trunc(Read()) end, 0) end,
Node = fun() ->
  true = rabbit:is_running(),
  Alarms = [R || {{resource_limit, R, N}, _} <- rabbit_alarm:get_alarms(), N =:= node()],
  #{name => node(),
    mem_alarm => lists:member(memory, Alarms),
    mem_used => Number(fun vm_memory_monitor:get_process_memory/0),
    mem_limit => Number(fun vm_memory_monitor:get_memory_limit/0),
    disk_free_alarm => lists:member(disk, Alarms),
    disk_free => Number(fun rabbit_disk_monitor:get_disk_free/0),
    disk_free_limit => Number(fun rabbit_disk_monitor:get_disk_free_limit/0)}
end,
Peer = fun(Channel) -> Try(fun() ->
  Connection = Get(connection, ets:lookup_element(channel_created, Channel, 2)),
  Info = ets:lookup_element(connection_created, Connection, 2),
  #{peer_host => list_to_binary(rabbit_misc:ntoa(Get(peer_host, Info))),
    peer_port => Get(peer_port, Info)} end, null)
end,
Listed = fun(Q, More) ->
  Info = rabbit_amqqueue:info(Q, [messages_ready, messages_unacknowledged | More]),
  {Get(messages_ready, Info), Get(messages_unacknowledged, Info),
   Try(fun() -> Get(next_seq_id, Get(backing_queue_status, Info)) end, null)}
end,
Counts = fun
  (Q, rabbit_classic_queue) -> try Listed(Q, [backing_queue_status]) catch _:_ -> Listed(Q, []) end;
  (Q, _) -> try
    {ok, {{Index, _}, #{num_ready_messages := R, num_messages := All}}, _} =
      ra:local_query(amqqueue:get_pid(Q), fun rabbit_fifo:overview/1),
    {R, All - R, Index} catch _:_ -> Listed(Q, []) end
end,
Queue = fun(Q) ->
  {resource, Vhost, queue, Name} = amqqueue:get_name(Q),
  {Ready, Held, Entered} = Counts(Q, amqqueue:get_type(Q)),
  Consumers = rabbit_amqqueue:consumers(Q),
  Id = #{name => Name, vhost => Vhost},
  {Id#{messages_ready => trunc(Ready), messages_unacknowledged => trunc(Held),
       consumers => length(Consumers),
       message_stats => Try(fun() ->
         #{deliver_get => Entered - Ready, ack => Entered - Ready - Held} end, null)},
   [#{queue => Id, channel_details => Peer(element(1, C)), ack_required => element(3, C)}
    || C <- lists:sublist(Consumers, 50)]}
end,
AwaitNode = Limited(Node, 4000),
Queues = (Limited(fun() -> [Q || Q <- rabbit_amqqueue:list(),
  lists:member(amqqueue:get_type(Q), [rabbit_classic_queue, rabbit_quorum_queue])] end, 1000))(),
Longest = (Limited(fun() when length(Queues) =< MAX_QUEUES -> Queues;
  () -> [Q || {_, Q} <- lists:sublist(lists:keysort(1, [
    {try -Get(messages, rabbit_amqqueue:info(Q, [messages])) catch _:_ -> 0 end, Q}
    || Q <- Queues]), MAX_QUEUES)] end, 3000))(),
Chosen = if Longest =:= null -> Try(fun() -> lists:sublist(Queues, MAX_QUEUES) end, []);
  true -> Longest end,
Replies = [Await() || Await <- [Limited(fun() -> Queue(Q) end, 3000) || Q <- Chosen]],
io:put_chars(base64:encode(iolist_to_binary(rabbit_json:encode(#{
  node => AwaitNode(), queues => [Q || {Q, _} <- Replies],
  consumers => lists:append([C || {_, C} <- Replies]),
  is_complete => not lists:member(null, [Longest | Replies])})))).
""".replace("MAX_QUEUES", str(MAX_QUEUES))


class NodeCommand(NamedTuple):
    """The command that queries one node."""

    argv: tuple[str, ...]
    user: User | None = None
    """None for the client of a container runtime."""
    home: str = ""

    def run(self) -> bytes:
        """Return the node's state as JSON, or raise ``StoreError``."""
        try:
            done = HOST.run(
                ProgramTest.BROKER_QUERY,
                self.argv,
                TIMEOUT_S,
                user=self.user,
                variables={"HOME": self.home} if self.user else os.environ,
                stdin=_QUERY.encode(),
            )
            if not done.returncode:
                return base64.b64decode(done.stdout)
        except (OSError, ValueError) as error:
            raise StoreError(f"erl_call failed ({error})") from None
        reason = done.stderr.decode(errors="replace").strip().partition("\n")[0][:200]
        kind = LoginRejectedError if "failed to connect" in reason else StoreError
        raise kind(f"erl_call failed ({reason or 'no response in time'})")


def node_command(server: ServerProcess) -> NodeCommand | None:
    """Return the command for a node, or None if the node has a management API or is not listening.

    Raises:
        StoreError: The login is not known to work, or the tool is missing or unsafe.
    """
    pid, listeners = server.pid, tcp_listeners(server)
    hosts = sorted(host for host, port in listeners if port == DISTRIBUTION_PORT)
    if not hosts or any(profile_of(server.type).is_main_address("", it) for _, it in listeners):
        return None
    if identity.own_uid() not in (0, server.uid):
        raise AccessDeniedError("only root or the broker's user can query its node")
    runtime = proc_link(pid, "exe").removesuffix(" (deleted)")
    tool, home = posixpath.join(posixpath.dirname(runtime), "erl_call"), _cookie_directory(pid)
    if not (runtime and files.is_file(path_in_root(pid, tool))):
        raise StoreError("its Erlang installation has no erl_call")
    host = "127.0.0.1" if hosts[0] in ("0.0.0.0", "::") else hosts[0]  # noqa: S104 - Not a listener.
    call = (tool, "-address", f"{host}:{DISTRIBUTION_PORT}", *_OPTIONS)
    if server.container:
        owner = f"{inner_id(pid, 'uid', server.uid)}:{inner_id(pid, 'gid', server.gid)}"
        *prefix, container = container_commands().exact(server.container, owner)
        return NodeCommand((*prefix, "-i", "-e", f"HOME={home}", container, *call))
    _require_safe(server, runtime, tool)
    return NodeCommand(call, User(server.uid, server.gid), home)


def _cookie_directory(pid: int) -> str:
    arguments, variables = arguments_of(pid), environment_of(pid)
    options = dict(pairwise(arguments))
    if "-setcookie" in options or "RABBITMQ_ERLANG_COOKIE" in variables:
        raise StoreError("its Erlang cookie is not taken from a file")
    if options.get("-proto_dist", "inet_tcp") != "inet_tcp":
        raise StoreError("its node uses TLS or IPv6, which erl_call does not support")
    home = posixpath.join(proc_link(pid, "cwd"), options.get("-home", ""))
    if not files.is_file(path_in_root(pid, f"{home}/.erlang.cookie")):
        raise StoreError(f"{home} has no Erlang cookie")
    return home


def _require_safe(server: ServerProcess, runtime: str, tool: str) -> None:
    """Raise ``StoreError`` if the tool could reach another node, or let the broker leave its sandbox."""
    own, seen = (files.status_or_none(it) for it in (runtime, proc_path(server.pid, "exe")))
    is_same = own and seen and os.path.samestat(own, seen)
    if not is_same or network_of(server.pid) != network_of("self"):
        raise StoreError("it runs in an unknown container, or Erlang was upgraded")
    if server.uid == 0 and confinement_of(server.pid) != confinement_of(identity.own_pid()):
        raise StoreError("it runs as root in a sandbox, which erl_call would not be in")
    if identity.is_root() and controller_of([tool]):
        raise StoreError(f"a user other than root can change {tool}")
