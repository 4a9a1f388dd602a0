"""The checks of Postfix's mail queue and deliveries. No I/O."""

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
BOUNCES = Check(
    id="postfix.bounces",
    title="Postfix bounces its mail",
    why="Password resets, receipts and other mail are lost, although the queue is empty.",
    condition="The finding is informational if the last message for a relay, a provider or a local "
    "transport has bounced in the last 24 hours, for a reason other than its recipient. It is a warning "
    "after 5 such messages in a row, if they keep making up a third of the last 30, or if the mail for "
    "20 recipients in a row has bounced for any reason. Mail that Postfix rejects from a program on "
    "its own host counts like the bounces of one relay.",
    unit="messages",
    permission="root, to read the mail log",
    role=CheckRole.SYMPTOM,
)
CHECKS = (QUEUE, BOUNCES)
