"""The text of a model's investigation that the console, the web page and the postmortem display. No I/O.

A model wrote these texts after it read untrusted data, so a client must escape them and must show
the label with them.
"""

import textwrap

import msgspec

LABEL_WIDTH = 12


class ModelOpinion(msgspec.Struct, frozen=True):
    """The result of a model's investigation, or its progress."""

    label: str
    """The heading, which says that this is a model's opinion."""
    conclusion: str
    """The model's conclusion, or why there is none."""
    confidence: str = ""
    """The model's own estimate: ``high``, ``medium``, ``low`` or ``none``. Empty without a report."""
    evidence: tuple[str, ...] = ()
    ruled_out: tuple[str, ...] = ()
    next_step: str = ""
    proposal: str = ""
    steps: tuple[str, ...] = ()
    usage: str = ""
    """The tokens, cost and duration in words."""
    is_active: bool = False
    """Whether the investigation is queued or running."""

    def sections(self) -> list[tuple[str, tuple[str, ...]]]:
        """Return the title and the texts of each part between the conclusion and the steps."""
        parts = (
            (
                "Confidence",
                (self.confidence and f"{self.confidence}, by the model's own estimate",),
            ),
            ("Evidence", self.evidence),
            ("Ruled out", self.ruled_out),
            ("Next step", (self.next_step,)),
            ("Proposed", (self.proposal,)),
        )
        return [(title, texts) for title, texts in parts if any(texts)]


def opinion_lines(opinion: ModelOpinion, width: int, *, with_steps: bool = True) -> list[str]:
    """Return an opinion as plain text, wrapped to ``width`` columns."""
    steps = tuple(f"{number}. {it}" for number, it in enumerate(opinion.steps, 1))
    lines = [
        *textwrap.wrap(opinion.label, width),
        "",
        *textwrap.wrap(opinion.conclusion, width),
        "",
    ]
    for title, texts in (
        *opinion.sections(),
        ("Steps", steps if with_steps else ()),
        ("Used", (opinion.usage,)),
    ):
        rows = [
            row
            for text in texts
            for row in textwrap.wrap(text, max(20, width - LABEL_WIDTH), subsequent_indent="  ")
        ]
        lines += [f"{'' if at else title:<{LABEL_WIDTH}}{row}" for at, row in enumerate(rows)]
    return lines
