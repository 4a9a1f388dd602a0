"""Reads cron's log, and the output of jobs that went to the journal or to a local mailbox."""

import re
import zlib
from collections.abc import Iterator
from contextlib import suppress
from datetime import datetime
from email.utils import parsedate_to_datetime

from engine.integrations.cron.log import run_key, syslog_messages
from engine.integrations.cron.refusals import CronMessage
from engine.integrations.systemd.walk_journal import journal_entries
from engine.observe.host import files
from engine.observe.host.logs import read_log
from engine.observe.host.readings import reading
from engine.observe.host.users import user_with_name
from engine.observe.work.model import MAX_RUN_LINES

MAX_MESSAGES, MAX_FILE_BYTES = 1_500, 1 << 20
MAX_ROTATED_FILES, MAX_SEARCHED_BYTES = 64, 32 << 20
"""The older logs are searched once for each daemon, which takes about 0.1 s."""
MAX_MAILBOXES, MAX_MAIL_BYTES = 16, 128 << 10
_FILES = ("/var/log/cron", "/var/log/cron.log", "/var/log/syslog")
_PROGRAM = re.compile(r"(?i)\bcrond?$")
_TAG = re.compile(
    r"\b(?:logger|systemd-cat)\b[^|;&]*? (?:-t ?|--(?:tag|identifier)[ =])['\"]?([\w.-]+)"
)
_SUBJECT = re.compile(r"(?m)^Subject: Cron <([^@\s]+)@\S+> (.*(?:\n[ \t].*)*)")


def read_messages(since_ms: int, now: datetime, pid: int = 0) -> list[CronMessage]:
    """Return cron's last messages since a time, or only those of the process ``pid``.

    Raises:
        OSError: Neither the journal nor a file of syslog can be read.
    """
    matches = [f"--since=@{since_ms // 1_000}"] if since_ms else []
    matches += ["SYSLOG_FACILITY=9", f"SYSLOG_PID={pid}"] if pid else ["SYSLOG_FACILITY=9"]
    try:
        entries = journal_entries(
            matches, ("SYSLOG_IDENTIFIER", "SYSLOG_PID", "_UID"), MAX_MESSAGES
        )
    except OSError:
        if not (path := next(filter(files.is_file, _FILES), "")):
            raise
        text = read_log(path, MAX_FILE_BYTES).decode(errors="replace")
        messages = syslog_messages(text, now)
        return [it for it in messages if it.at_ms >= since_ms and pid in (0, it.pid)]
    # anacron, run-parts and crontab log with the same facility.
    entries = [it for it in entries if _PROGRAM.search(it.fields.get("SYSLOG_IDENTIFIER", "cron"))]
    entries = [it for it in entries if _may_log(it.fields.get("_UID", "0"), it.text)]
    pids = (it.fields.get("SYSLOG_PID", "") for it in entries)
    return [
        CronMessage(round(it.at_s * 1_000), int(pid[:7]) if pid.isdecimal() else 0, it.text)
        for it, pid in zip(entries, pids, strict=True)
    ]


@reading("cron.rotated", key=lambda pid, *_: pid, is_optional=True)
def read_rotated_messages(pid: int, since_ms: int, now: datetime, /) -> list[CronMessage]:
    """Return the messages of one process in the files of syslog, including the rotated ones.

    The search goes back without a gap, so that it cannot miss the reload that has ended a refusal.
    """
    path = next(filter(files.is_file, _FILES), "")
    rotated = files.glob(f"{path}[.-][0-9]*", MAX_ROTATED_FILES) if path else []
    times = {it: at.st_mtime for it in (path, *rotated) if (at := files.status_or_none(it))}
    own_line, lines = re.compile(rb"\[%d\]: .*" % pid), list[bytes]()
    remaining = MAX_SEARCHED_BYTES
    with suppress(OSError, zlib.error):
        for name in sorted(times, key=times.__getitem__, reverse=True):
            if remaining <= 0 or times[name] * 1_000 < since_ms:
                break
            data = read_log(name, remaining)
            if name.endswith(".gz"):
                data = (archive := zlib.decompressobj(wbits=31)).decompress(data, remaining)
                if not archive.eof:
                    break
            remaining -= len(data)
            found = own_line.finditer(data)
            lines[:0] = (data[data.rfind(b"\n", 0, it.start()) + 1 : it.end()] for it in found)
    text = b"\n".join(lines[-MAX_MESSAGES:]).decode(errors="replace")
    return [it for it in syslog_messages(text, now) if it.at_ms >= since_ms and it.pid == pid]


def _may_log(uid: str, text: str) -> bool:
    """Check that a message is from root, or is the start of its sender's own job."""
    named = re.match(r"\(([\w.@-]+)\) CMD \(.*\)$", text)
    user = user_with_name(named[1]) if named and uid != "0" else None
    return uid == "0" or (user is not None and str(user.uid) == uid)


def tagged_lines(command: str, uid: int, since_ms: int) -> list[tuple[int, str]]:
    """Return the lines that a command has passed to the journal under its own tag, with their times."""
    with suppress(OSError):
        if tag := _TAG.search(command):
            matches = (
                f"--since=@{since_ms // 1_000}",
                f"SYSLOG_IDENTIFIER={tag[1]}",
                f"_UID={uid}",
            )
            entries = journal_entries(matches, (), 4 * MAX_RUN_LINES)
            # logger replaces a tab with its octal code.
            return [(round(it.at_s * 1_000), it.text.replace("#011", " ")) for it in entries]
    return []


def mailed_lines(since_ms: int) -> Iterator[tuple[str, int, str]]:
    """Yield the ``run_key``, the time and each line of cron's own mail. All other mail is dropped."""
    for path in files.glob("/var/mail/*", MAX_MAILBOXES):
        with suppress(OSError):
            if files.status(path, follow=False).st_mtime * 1_000 < since_ms:
                continue
            # A shell announces new mail until the file has been read.
            content = read_log(path, MAX_MAIL_BYTES, keeps_access_time=True)
            for mail in content.decode(errors="replace").split("\nFrom "):
                yield from _lines_of(mail)


def _lines_of(mail: str) -> Iterator[tuple[str, int, str]]:
    head, _, body = mail.partition("\n\n")
    subject, date = _SUBJECT.search(head), re.search(r"(?m)^Date: (.*)", head)
    # Mail from another machine has a header "Received: from HOST (ADDRESS)".
    is_local = "\nX-Cron-Env: " in head and not re.search(r"(?m)^Received: from (?!\S+ by )", head)
    with suppress(ValueError, OverflowError):
        if subject and date and is_local:
            key, at = (
                run_key(subject[1], subject[2].removesuffix(" (failed)")),
                parsedate_to_datetime(date[1]),
            )
            for line in body.strip("\n").splitlines()[-MAX_RUN_LINES:]:
                yield key, round(at.timestamp() * 1_000) + 999, line
