"""Which replies to commands the engine keeps."""

import pytest

from engine.stream.replies import Replies
from engine.stream.wire import ABOUT_NODE_REQUEST, CommandReply, SignedCommand


@pytest.mark.parametrize(("about", "runs"), [("", 1), (ABOUT_NODE_REQUEST, 2)])
async def test_a_reply_is_kept_unless_it_is_a_nodes_configuration(about: str, runs: int) -> None:
    executed: list[SignedCommand] = []

    async def execute(command: SignedCommand) -> CommandReply:
        executed.append(command)
        return CommandReply(command.id, True, "")

    replies, command = Replies(execute), SignedCommand("1", b"payload", about=about)
    await replies.to(command)
    await replies.to(command)

    assert len(executed) == runs
