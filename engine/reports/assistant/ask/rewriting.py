"""Merging of validated LLM text into a built-in answer or a postmortem. No I/O."""

from engine.llm.model import short_name
from engine.llm.request import LlmAnswer
from engine.reports.assistant.ask.answer import CitedAnswer, Part, Statement
from engine.reports.incidents.postmortem.escaping import escape_markdown
from engine.reports.incidents.postmortem.template import MARKDOWN


def merge_llm_text(answer: CitedAnswer, written: LlmAnswer) -> CitedAnswer:
    """Insert the LLM's text after the first line of the rule-based answer."""
    ours = first_line(answer)
    statements = [Statement(it.text, it.evidence) for it in written.sentences]
    lead = (*answer.lead[:1], *(it for it in statements if it.text != ours))
    parts = answer.parts
    if written.line:
        parts = (Part("Suspected line", (Statement(f"line {written.line}: {written.quote}"),)),)
    return CitedAnswer(lead, parts, attribution_line(written), written.marks, answer.understood)


def first_line(answer: CitedAnswer) -> str:
    """Return the answer's first line, which is kept even if an LLM writes the rest."""
    return answer.lead[0].text if answer.lead else ""


def attribution_line(written: LlmAnswer) -> str:
    """Return the line that names the LLM that wrote the text and its cost."""
    cost = f"{written.cost_usd:.4f} dollars" if written.cost_usd else "free"
    return f"written by {short_name(written.model)}, {cost}; use --no-llm for the built-in answer"


def template_with_llm_narrative(written: LlmAnswer) -> str:
    """Return the Markdown postmortem template with the LLM's narrative below the summary."""
    cited_text = " ".join(f"{it.text} ({', '.join(it.evidence)})" for it in written.sentences)
    drafted = (
        f"Drafted by {short_name(written.model)} from the evidence in brackets; review it "
        "before you share it."
    )
    narrative = "\n\n".join(
        [
            escape_markdown(cited_text),
            *map(escape_markdown, written.marks),
            f"*{escape_markdown(drafted)}*",
        ]
    )
    return MARKDOWN.replace("$account", f"$account\n\n## Story\n\n{narrative.replace('$', '$$')}")
