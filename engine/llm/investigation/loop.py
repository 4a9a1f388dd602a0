"""The investigation loop: the cheap model first, the fallback model if needed, within one set of limits."""

import asyncio
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from engine.core.clock import Clock
from engine.llm.investigation.conversation import AttemptFailedError, Conversation
from engine.llm.investigation.progress import InvestigationProgress, UpdateCallback
from engine.llm.investigation.record import Investigation, InvestigationStatus
from engine.llm.model import short_name
from engine.llm.toolbox import Toolbox
from engine.llm.turn_request import AvailableModel, ModelGateway, ModelList, ReportVerdict

if TYPE_CHECKING:
    from engine.llm.investigation.report_checks import CitableResult

ToolboxFactory = Callable[[bool], Toolbox]
"""A function that opens a toolbox. Its argument says whether results may contain log lines."""
DEADLINE_MARGIN_MS = 15_000
_CONFIDENCE_RANK = {"none": 0, "low": 1, "medium": 2, "high": 3}
SUFFICIENT_CONFIDENCE = _CONFIDENCE_RANK["medium"]
"""A valid report with less confidence is kept, but the next model is asked too."""


async def investigate(
    record: Investigation,
    offered: ModelList,
    gateway: ModelGateway,
    open_toolbox: ToolboxFactory,
    clock: Clock,
    on_update: UpdateCallback,
) -> Investigation:
    """Investigate the incident or the question in ``record``, and return the completed record.

    The models in ``offered`` are tried in order. ``on_update`` receives the record after each step,
    and also at the end if the investigation is cancelled. If the toolbox has a tool that proposes
    an action, a model can use it only after a valid and confident report about an incident.
    """
    config = offered.config
    progress = InvestigationProgress(record, config, clock.monotonic_ns, on_update)
    deadline_ms = clock.unix_ms() + 1_000 * config.timeout_s + DEADLINE_MARGIN_MS
    models = offered.models[-1:] if record.fallback_only else offered.models
    why = offered.why or "no model is available"
    progress.update(status=InvestigationStatus.RUNNING, deadline_ms=deadline_ms)
    without_report = InvestigationStatus.INTERRUPTED
    try:
        async with asyncio.timeout(config.timeout_s):
            why = await _try_models(models, gateway, open_toolbox, progress) or why
        without_report = InvestigationStatus.FAILED
    except TimeoutError:
        without_report = InvestigationStatus.FAILED
        why = f"no report within {config.timeout_s} s; raise timeout_s in [llm.investigation]"
    finally:
        if progress.record.report is not None:
            progress.update(status=InvestigationStatus.FINISHED)
        else:
            has_failed = without_report is InvestigationStatus.FAILED
            progress.update(status=without_report, why=why if has_failed else "")
    return progress.record


async def _try_models(
    models: Sequence[AvailableModel],
    gateway: ModelGateway,
    open_toolbox: ToolboxFactory,
    progress: InvestigationProgress,
) -> str:
    """Try each model until one is confident. Return why the last failed model failed."""
    why = ""
    # Results are shared only between models that are both allowed, or both not allowed, to read logs.
    sources: dict[bool, tuple[Toolbox, dict[str, CitableResult]]] = {}
    for model in models:
        name, has_logs = short_name(model.name), model.may_receive_logs
        if has_logs not in sources:
            sources[has_logs] = (open_toolbox(has_logs), {})
        best = progress.record.report
        if best is None:
            progress.update(model=name, saw_logs=has_logs)
        conversation = Conversation(model, gateway, *sources[has_logs], progress)
        try:
            report = await conversation.report()
        except AttemptFailedError as error:
            why = f"{name}: {error}"
            progress.add_step(name, "", note=f"stopped: {error}")
            await gateway.record_verdict(ReportVerdict(progress.record.id, str(error)))
            continue
        rank = _CONFIDENCE_RANK[report.confidence]
        if best is None or rank >= _CONFIDENCE_RANK[best.confidence]:
            progress.update(report=report, model=name, saw_logs=has_logs)
        progress.add_step(name, "", note=f"reported with confidence: {report.confidence}")
        await gateway.record_verdict(ReportVerdict(progress.record.id, ""))
        if rank >= SUFFICIENT_CONFIDENCE:
            if not progress.record.question:
                try:
                    progress.update(proposal=await conversation.propose())
                except AttemptFailedError as error:  # The report is valid without a proposal.
                    progress.add_step(name, "", note=f"no proposal: {error}")
            break
    return why
