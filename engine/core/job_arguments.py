"""Removes the arguments of background jobs from the lines in which workers log them. No I/O."""

import re

_RULES = tuple(
    (hints, re.compile(pattern, re.MULTILINE))
    for hints, pattern in (
        # RQ: ``mail: app.send('a') (ID)``
        ((") (",), r"(: \w{1,100}\.[\w.]{1,200}\().{1,2000}(\) \([\w-]{1,64}\))"),
        ((" job in ",), r"(Successfully completed [\w.]{1,200}\().{1,2000}(\) job in )"),
        # Sidekiq's JSON, and the requests and messages of Celery
        (
            ("jid", "kwargs", "argsrepr"),
            r"""(\b(?:kw)?args(?:repr)?\\?["']? ?(?::|=>?) ?)\\?["']?[\[({].*()""",
        ),
        (("Job ID",), r"(\(Job ID: .{1,300} with arguments: ).+()"),
        (
            ("message body",),
            r"(\bof the message body was: |decode message body: .{0,500}?body: ).+()",
        ),
        (("] succeeded",), r"(\] succeeded in [\d.e-]{1,30}s: )(?!None).+()"),
        (("b)",), r"""^((?:body: )?)b?["'].*( \(\d+b\))"""),
    )
)
"""Each pattern with the words that make a search worthwhile. Its two groups are kept."""


def mask_job_arguments(text: str) -> str:
    """Return ``text`` with a placeholder for a job's arguments and result. The task's name stays."""
    for hints, rule in _RULES:
        if any(it in text for it in hints):
            text = rule.sub(r"\1<value>\2", text)
    return text
