"""Removes the arguments of background jobs from the lines in which workers log them. No I/O."""

import re

_UNTIL_ERROR = r".*?(?:(?<=[\])}\"])(?=,? (?:err|error|exception)[=:])|$)()"
"""The rest of a line, without an error that follows the arguments."""
_RULES = tuple(
    (hints, re.compile(pattern, re.MULTILINE))
    for hints, pattern in (
        # RQ: ``mail: app.send('a') (ID)``
        ((") (",), r"(: \w{1,100}\.[\w.]{1,200}\().{1,2000}(\) \([^()\s]{1,200}\))"),
        (
            (") (",),
            r"(\b\d\d:\d\d:\d\d [\w:-]{1,100}: \w{1,100}\().{1,2000}(\) \([^()\s]{1,200}\)$)",
        ),
        ((" job in ",), r"(Successfully completed [\w.]{1,200}\().{1,2000}(\) job in )"),
        # Sidekiq's JSON, and the requests and messages of Celery
        (
            ("args",),
            r"""(\b(?:kw)?args(?:repr)?\\?["']? ?(?::|=>?) ?)\\?["']?[\[({]""" + _UNTIL_ERROR,
        ),
        (("with arg",), r"(\bwith (?:arguments:|args\b:?) )." + _UNTIL_ERROR),
        # A call after a word such as "task"
        (
            ("ask", "ob ", "ob:", "essage ", "ctor "),
            (
                r"(\b(?i:task:?|job:?|message|actor) (?![\w.]{0,200}(?:Error|Exception)\()[\w.:]{1,200}\()"
                r"[^)].*?(\)(?= (?:failed|raised|with)\b)|$)"
            ),
        ),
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
