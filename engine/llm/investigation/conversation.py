"""One model's attempt at an investigation: its turns, its tool calls and its report. No I/O of its own."""

import secrets

from engine.llm.chat import AssistantMessage, Turn
from engine.llm.investigation import instructions
from engine.llm.investigation.instructions import REPORT_TOOL
from engine.llm.investigation.progress import MAX_STEP_CHARACTERS, InvestigationProgress
from engine.llm.investigation.record import InvestigationReport
from engine.llm.investigation.report_checks import (
    CitableResult,
    RejectedReport,
    check_report,
    displayable,
)
from engine.llm.investigation.transcript import CALL_FAILED, CallResponse, ParsedCall, Transcript
from engine.llm.model import short_name
from engine.llm.prompt import sanitize_text
from engine.llm.toolbox import Toolbox
from engine.llm.turn_request import AvailableModel, ModelGateway, TurnRequest

MAX_REPLY_TOKENS = 4_000
"""Room for a report of about 1,000 tokens, and for the reasoning before it."""
MAX_WASTED_TURNS = 3
"""After this many turns without a new result, the model is asked for its report."""
MAX_REJECTED_REPORTS = 3
MAX_CLOSING_TURNS = 2
"""The turns that a model gets for its report, or for its proposal, once it has been asked for it."""


class AttemptFailedError(Exception):
    """A model gave no valid report. The message says why, and is safe to display."""


class Conversation:
    """The conversation with one model."""

    def __init__(
        self,
        model: AvailableModel,
        gateway: ModelGateway,
        toolbox: Toolbox,
        results: dict[str, CitableResult],
        progress: InvestigationProgress,
    ) -> None:
        """Prepare the conversation. ``results`` has the earlier results of ``toolbox``, and grows."""
        record, fence = progress.record, secrets.token_hex(6)
        self._fence = fence
        self._model = model
        self._name = short_name(model.name)
        self._gateway = gateway
        self._toolbox = toolbox
        self._results = results
        self._progress = progress
        self._id = f"{record.id}-{model.tier}-{secrets.token_hex(8)}"
        specs = [it for it in toolbox.specs() if model.may_receive_logs or not it.may_contain_logs]
        specs = [it for it in specs if it.is_read_only or not record.question]
        self._tools = (*specs, REPORT_TOOL)
        """The same in every turn, because Claude rejects reasoning that was made with other tools."""
        self._read_tools = {it.name for it in specs if it.is_read_only}
        self._proposal_tools = {it.name for it in specs if not it.is_read_only}
        task = instructions.task_text(record.incident, record.question, fence)
        self._system = instructions.system_prompt(
            fence,
            progress.config.max_steps,
            has_logs=model.may_receive_logs,
            may_propose=bool(self._proposal_tools),
            task=task,
        )
        self._transcript = Transcript(task, fence, list(results.values()))
        self._made: dict[str, str] = {}
        """The result id of each call of this model, or an empty string if the call failed."""
        self._rejected: list[str] = []
        self._stop_reason = ""
        """Why the model may call no more tools. Empty while it may."""

    async def report(self) -> InvestigationReport:
        """Let the model call tools until it gives a report that passes the checks.

        Raises:
            AttemptFailedError: The model failed, or reached a limit without a valid report.
        """
        wasted = closing = 0
        while closing < MAX_CLOSING_TURNS and len(self._rejected) < MAX_REJECTED_REPORTS:
            self._stop_reason = self._stop_reason or self._reason_to_stop(wasted)
            closing += bool(self._stop_reason)
            if self._stop_reason:
                self._transcript.instruct(instructions.REPORT_NOW)
            message, calls = await self._take_turn()
            # A report cannot cite a result that the model requests in the same turn.
            seen, responses, accepted = dict(self._results), [], None
            for call in calls:
                if accepted is not None:
                    responses.append(CallResponse("Not called: the report is accepted."))
                elif call.name != REPORT_TOOL.name:
                    responses.append(await self._read(call))
                else:
                    accepted, response = self._check(call, seen)
                    self._transcript.keep_report(call, response.instruction)
                    responses.append(response)
            self._transcript.add(message, responses)
            if accepted is not None:
                return accepted
            if any(it.name == REPORT_TOOL.name for it in calls):
                self._transcript.instruct(instructions.CORRECT_REPORT)
            elif not calls:
                self._transcript.instruct(instructions.USE_TOOLS)
                self._progress.add_step(self._name, "", note="replied without calling a tool")
            wasted += len(self._results) == len(seen)
        raise AttemptFailedError(self._rejected[-1] if self._rejected else self._stop_reason)

    async def propose(self) -> str:
        """Let the model propose one action after its report. Return the proposal, or an empty string.

        Raises:
            AttemptFailedError: The model failed, or a limit was reached.
        """
        names, self._stop_reason = self._proposal_tools, ""
        for _ in range(MAX_CLOSING_TURNS + 1 if names else 0):
            self._transcript.instruct(instructions.MAY_PROPOSE)
            message, calls = await self._take_turn()
            if not message.calls:
                break
            responses, has_tried = [], False
            for call in calls:
                if call.name not in names or call.arguments is None or has_tried:
                    responses.append(await self._read(call))
                    continue
                has_tried = True
                result_id, text = await self._call(call)
                if result_id:
                    return displayable(f"{call.text[:MAX_STEP_CHARACTERS]}: {_body(text)}")
                responses.append(CallResponse(CALL_FAILED, text))
            self._transcript.add(message, responses)
        return ""

    def _reason_to_stop(self, wasted: int) -> str:
        if wasted >= MAX_WASTED_TURNS:
            return f"the model made no progress in {wasted} turns"
        setting = self._progress.nearest_limit(self._turn(), self._model.price)
        if len(self._made) >= self._progress.config.max_steps:
            setting = "max_steps"
        if setting:
            self._progress.add_step(self._name, "", note=f"asked to report because of {setting}")
        return setting and f"no report within the limit; raise {setting} in [llm.investigation]"

    def _turn(self) -> Turn:
        messages = self._transcript.messages()
        return Turn(self._id, self._system, messages, self._tools, MAX_REPLY_TOKENS, self._fence)

    async def _take_turn(self) -> tuple[AssistantMessage, list[ParsedCall]]:
        record = self._progress.record
        while True:
            turn = self._turn()
            if not self._progress.has_tokens_for(turn):
                raise AttemptFailedError(
                    "the next step could exceed the token limit; raise max_tokens in "
                    "[llm.investigation]"
                )
            request = TurnRequest(record.id, record.incident, self._model.tier, turn)
            response = await self._gateway.take_turn(request)
            self._progress.charge(turn, response)
            if response.reply is not None and not response.reply.incomplete_reason:
                return self._transcript.parse(response.reply.message)
            if not (response.is_too_long and self._transcript.shorten()):
                reply = response.reply
                raise AttemptFailedError(reply.incomplete_reason if reply else response.why)

    async def _read(self, call: ParsedCall) -> CallResponse:
        if why := self._refusal(call):
            self._progress.add_step(self._name, call.text, note=f"not called: {why}")
            return CallResponse(f"Not called: {why}.")
        result_id, text = await self._call(call)
        if not result_id:
            return CallResponse(CALL_FAILED, text)
        self._results[result_id] = CitableResult(call.text, text)
        return CallResponse(f"Result {result_id}:", text)

    def _refusal(self, call: ParsedCall) -> str:
        if call.name in self._proposal_tools and call.arguments is not None:
            return "only one proposal is possible, and only after an accepted report"
        if call.name == REPORT_TOOL.name:
            return "the report is already accepted"
        if call.name not in self._read_tools | self._proposal_tools:
            return "there is no such tool"
        if call.arguments is None:
            return "the arguments are not a JSON object"
        if (earlier := self._made.get(call.text)) is not None:
            return f"the same call gave {earlier or 'an error'}"
        if self._stop_reason or len(self._made) >= self._progress.config.max_steps:
            return "no calls are left"
        return ""

    async def _call(self, call: ParsedCall) -> tuple[str, str]:
        """Call a tool. Return the result's id, which is empty after an error, and the result's text."""
        result = await self._toolbox.call(call.name, call.arguments or {})
        result_id, text = "" if result.is_error else result.id, sanitize_text(result.text)
        self._made[call.text] = result_id
        note = (
            f"failed: {displayable(_body(text))[:MAX_STEP_CHARACTERS]}" if result.is_error else ""
        )
        self._progress.add_step(self._name, call.text, result_id, note)
        return result_id, text

    def _check(
        self, call: ParsedCall, seen: dict[str, CitableResult]
    ) -> tuple[InvestigationReport | None, CallResponse]:
        record = self._progress.record
        checked = check_report(call.arguments or {}, seen, f"{record.incident} {record.question}")
        if not isinstance(checked, RejectedReport):
            return checked, CallResponse("Accepted.")
        self._rejected.append(checked.summary)
        self._progress.add_step(self._name, "", note=f"report rejected: {checked.summary}")
        return None, CallResponse(f"Rejected: {checked.feedback}")


def _body(text: str) -> str:
    """Return a tool result without its first line, which only has the id."""
    return text.partition("\n")[2] or text
