"""Connects the investigation loop to the tools of an instance and to its LLM worker."""

from pathlib import Path

from engine.core.clock import SystemClock
from engine.core.paths import DataPaths
from engine.llm.investigation.loop import investigate
from engine.llm.investigation.progress import UpdateCallback
from engine.llm.investigation.record import Investigation
from engine.llm.prompt import MAX_QUESTION_CHARACTERS, one_line
from engine.llm.request_socket import WorkerGateway
from engine.llm.toolbox import Toolbox
from engine.reports.assistant.investigations.incident_toolbox import IncidentToolbox
from engine.reports.assistant.mcp_tools.toolbox import open_toolbox
from engine.reports.incidents.opinions.store import new_id
from engine.reports.incidents.proposals.client import LOOP_CLIENT, client_key_file


def new_investigation(
    incident: str, question: str = "", *, fallback_only: bool = False
) -> Investigation:
    """Return the record of an investigation that starts now."""
    now_ms = SystemClock().unix_ms()
    return Investigation(
        new_id(now_ms),
        incident,
        now_ms,
        question=one_line(question[:MAX_QUESTION_CHARACTERS]),
        fallback_only=fallback_only,
    )


async def run_investigation(
    record: Investigation,
    data_dir: Path,
    worker: Path,
    on_update: UpdateCallback,
    *,
    may_propose: bool = False,
) -> Investigation:
    """Run an investigation, and return its completed record.

    Args:
        record: The incident or the question.
        data_dir: The data directory, ledger or recording that the tools read.
        worker: The LLM worker's socket.
        on_update: Receives the record after each step.
        may_propose: Whether the model may propose an action, if the user has authorized the loop.
    """
    key = client_key_file(DataPaths(data_dir), LOOP_CLIENT)
    proposal_key = key if may_propose and key.is_file() else None
    gateway = WorkerGateway(worker)

    def tools(has_logs: bool) -> Toolbox:
        opened = open_toolbox(data_dir, log_lines=has_logs, proposal_key=proposal_key)
        return opened if record.question else IncidentToolbox(opened, record.incident)

    return await investigate(
        record, await gateway.list_models(), gateway, tools, SystemClock(), on_update
    )


async def answer_question(
    data_dir: Path,
    worker: Path,
    question: str,
    on_update: UpdateCallback = lambda _: None,
    *,
    incident: str = "",
    fallback_only: bool = False,
) -> Investigation:
    """Let a model answer a free question with the read-only tools. Nothing is stored or proposed.

    The result's ``report`` is the checked answer, or None with the reason in ``why``. ``incident``
    is the key of the incident that the question is about, if that is known.
    """
    question = one_line(question) or "What is going on?"
    record = new_investigation(incident, question, fallback_only=fallback_only)
    return await run_investigation(record, data_dir, worker, on_update)
