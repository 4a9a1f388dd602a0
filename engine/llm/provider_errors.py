"""The part of an LLM provider's error message that the user may see. No I/O."""

from engine.llm.investigation.report_checks import displayable

MAX_ERROR_CHARACTERS = 300


def with_provider_message(why: str, message: str) -> str:
    """Append a provider's ``message`` to ``why``, as one short line.

    An error can repeat the prompt or the model's output, so it is masked like a model's text.
    """
    shown = displayable(message)[:MAX_ERROR_CHARACTERS]
    return f"{why}: {shown}" if shown else why
