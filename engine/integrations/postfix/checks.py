"""The check of Postfix's mail queue. No I/O."""

from engine.observe.checks.model import Check, CheckRole

QUEUE = Check(
    id="postfix.queue",
    title="Mail waits in the queue of Postfix",
    why="Password resets, receipts and other mail arrive late, and are returned after five days.",
    condition="The finding is informational if any message is deferred. The finding is a warning if "
    "1,000 messages wait, if 20 have waited for 1 hour, or if Postfix has not touched a new message "
    "for 15 minutes. It is also a warning if a message has been deferred for 5 minutes because of "
    "Postfix's own configuration, or because a server on a private network cannot be reached. Ten "
    "such messages over 1 minute are enough, also if the relay defers them.",
    unit="messages",
    permission="root, to read the queue directory",
    role=CheckRole.SYMPTOM,
)
CHECKS = (QUEUE,)
