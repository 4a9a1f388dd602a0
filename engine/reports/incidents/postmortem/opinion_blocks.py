"""Turns a model's opinion about an incident into document blocks. No I/O."""

from collections.abc import Iterator

from engine.reports.incidents.postmortem.blocks import Block, Paragraph, TableBlock
from engine.stream.opinions import ModelOpinion


def opinion_blocks(opinion: ModelOpinion | None) -> Iterator[Block]:
    """Yield the labelled opinion with the steps that led to it, or nothing if there is none."""
    if opinion is None:
        return
    rows = [("conclusion", opinion.conclusion)]
    rows += [(title.lower(), it) for title, texts in opinion.sections() for it in texts]
    rows += [(f"step {number}", it) for number, it in enumerate(opinion.steps, 1)]
    rows += [("used", opinion.usage)] if opinion.usage else []
    yield Paragraph(f"{opinion.label}:")
    yield TableBlock((), tuple(rows))
