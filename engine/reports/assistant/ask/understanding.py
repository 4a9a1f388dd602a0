"""The line that states how a question was understood, and the list of what can be asked. No I/O."""

from collections.abc import Mapping, Sequence

from engine.core.installation import COMMAND
from engine.reports.assistant.ask.answer import Part, Statement
from engine.reports.assistant.ask.question import ParsedQuestion, QuestionIntent
from engine.reports.incidents.postmortem.wording import join_with_and

NOT_UNDERSTOOD = "The question was not understood."
_QUESTIONS: Mapping[QuestionIntent | None, str] = {
    None: "what happened",
    QuestionIntent.TO_DO: "what to do next",
    QuestionIntent.DONE: "what was done",
    QuestionIntent.REPAIRED: "which fixes ran",
    QuestionIntent.BEFORE: "whether it happened before",
    QuestionIntent.CHANGE: "what changed",
    QuestionIntent.CALLED: "who was paged",
    QuestionIntent.WHY: "the cause",
    QuestionIntent.LASTED: "the duration",
    QuestionIntent.TIMES: "the start and the end",
    QuestionIntent.LOST: "the user impact",
    QuestionIntent.COUNT: "the number of incidents",
    QuestionIntent.LIST: "the list of incidents",
    QuestionIntent.MOSTLY: "which service failed most often",
    QuestionIntent.WORST: "the longest incident",
    QuestionIntent.HELPED: "whether the fix helped",
    QuestionIntent.APPROVED: "who approved the fix",
    QuestionIntent.STATE: "the status",
    QuestionIntent.RUNBOOK: "the runbook",
    QuestionIntent.NOTED: "the notes",
    QuestionIntent.FROZEN: "whether automation is frozen",
    QuestionIntent.LIED: "which agent was faulty",
}


def understood_line(question: ParsedQuestion, subject: str) -> str:
    """Return the first line of an answer: what was asked, and about which incidents."""
    return f"Understood: {_QUESTIONS[question.aim]}{', for ' * bool(subject)}{subject}."


def describe_scope(question: ParsedQuestion, terms: Sequence[str]) -> str:
    """Describe the incidents that a question covers, such as ``incidents of payments yesterday``."""
    parts = (
        "open incidents" if question.is_of_open else "incidents",
        f"of {join_with_and(list(question.services))}" if question.services else "",
        "with user impact" if question.is_of_users else "",
        f"that match {quote_words(terms)}" if terms else "",
        question.when,
    )
    scope = " ".join(filter(None, parts))
    return "all incidents" if scope == "incidents" else scope


def quote_words(words: Sequence[str]) -> str:
    """Return the words of a question in quotation marks, joined by commas and "and"."""
    return join_with_and([f"“{it}”" for it in words])


def supported_questions() -> Part:
    """Return the section that follows the reply to a question that was not understood."""
    lines = (
        "About one incident: its status, cause, duration and user impact, and what changed",
        "About the response: who was paged, what was done, whether it helped, and what to do next",
        "About a period: what happened, how many incidents there were, and which fixes ran",
        "Name an incident by its number, its service or its time: why did #7 happen?",
        f"Other questions need a language model ([llm] in the settings) or an assistant ({COMMAND} serve mcp)",
    )
    return Part("What you can ask", tuple(map(Statement, lines)))
