"""LLM cost accounting and budget enforcement, stored in a SQLite file.

The worst-case cost of each call is reserved before the call and replaced by the billed cost
afterwards. If the LLM worker is killed during a call, the reservation remains, so no spending goes
unrecorded.
"""

from datetime import UTC, datetime
from pathlib import Path

import msgspec
import platformdirs

from engine.core.io.sqlite_files import open_or_recreate_database
from engine.core.paths import DataPaths
from engine.llm.model import TokenUsage
from engine.llm.prices import NANO
from engine.llm.settings import LlmBudget

RETENTION_MS = 400 * 86_400_000
_SCHEMA = """
CREATE TABLE IF NOT EXISTS calls (
    id INTEGER PRIMARY KEY, at_ms INTEGER NOT NULL, asked TEXT NOT NULL, incident TEXT NOT NULL,
    task TEXT NOT NULL, tier TEXT NOT NULL, model TEXT NOT NULL, cost INTEGER NOT NULL,
    settled INTEGER NOT NULL DEFAULT 0, input INTEGER NOT NULL DEFAULT 0,
    output INTEGER NOT NULL DEFAULT 0, strong_cost INTEGER NOT NULL DEFAULT 0,
    verdict TEXT NOT NULL DEFAULT '', why TEXT NOT NULL DEFAULT '', cause TEXT NOT NULL DEFAULT '',
    compares INTEGER NOT NULL DEFAULT 0
) STRICT;
CREATE TABLE IF NOT EXISTS judged (asked TEXT PRIMARY KEY, helped INTEGER NOT NULL) STRICT, WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS by_time ON calls (at_ms);
CREATE INDEX IF NOT EXISTS by_request ON calls (asked);
"""


class LlmCall(msgspec.Struct, frozen=True):
    """An LLM call for which budget is to be reserved."""

    request_id: str = msgspec.field(name="asked")
    """The request id, shared by all calls made for one request."""
    incident: str
    task: str
    tier: str
    model: str
    worst: int
    """The worst-case cost, in billionths of a dollar."""
    compares: bool = False
    """Whether the call is made only to compare the quality of two models."""


class LlmCallOutcome(msgspec.Struct, frozen=True):
    """The outcome and cost of a finished LLM call."""

    verdict: str
    """One of ``accepted``, ``refused`` (the answer failed validation), ``failed`` or ``step``.

    ``step`` is a turn of an investigation other than the model's last one.
    """
    why: str = ""
    usage: TokenUsage | None = None
    """The billed tokens, or None if unknown. In that case the worst-case cost remains recorded."""
    cost: int = 0
    fallback_cost: int = msgspec.field(name="strong_cost", default=0)
    """What the fallback model would have cost for the same tokens."""
    cause: str = ""


class LlmTaskUsage(msgspec.Struct, frozen=True):
    """Request counts and costs for one type of LLM task."""

    task: str
    models: str
    """The models that wrote accepted answers."""
    requests: int = msgspec.field(name="asked")
    accepted: int
    cost_usd: float
    """Total cost in dollars, including rejected answers."""
    fallback_usd: float = msgspec.field(name="strong_usd")
    """What the same tokens would have cost with only the fallback model."""
    judged: int = 0
    """Number of accepted answers that a user rated as helpful or not."""
    helped: int = 0


class ModelComparison(msgspec.Struct, frozen=True):
    """Statistics on the sampled requests that were also sent to the fallback model for comparison."""

    requests: int = msgspec.field(name="asked", default=0)
    fallback_accepted: int = msgspec.field(name="strong_accepted", default=0)
    same_cause: int = 0


class LlmCostStore:
    """SQLite store of LLM calls and their costs, which enforces the budget."""

    def __init__(self, path: Path) -> None:
        """Open the database at ``path``, creating it if necessary."""
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._db = open_or_recreate_database(path, _SCHEMA)

    def close(self) -> None:
        """Close the database."""
        self._db.close()

    def reserve(self, call: LlmCall, budget: LlmBudget, now_ms: int) -> int | str:
        """Reserve budget for ``call``.

        Return the call's id, or an error text if it is over budget.
        """
        with self._db:
            self._db.execute("BEGIN IMMEDIATE")
            if call.worst and (why := self._too_dear(call, budget, now_ms)):
                return why
            self._db.execute("DELETE FROM calls WHERE at_ms < ?", (now_ms - RETENTION_MS,))
            number = self._db.execute(
                "INSERT INTO calls (at_ms, asked, incident, task, tier, model, cost, compares) "
                "VALUES (?, ?, ?, ?, ?, ?, ?, ?)",
                (now_ms, *msgspec.structs.astuple(call)),
            ).lastrowid
        assert number is not None, "SQLite numbers every row"
        return number

    def _too_dear(self, call: LlmCall, budget: LlmBudget, now_ms: int) -> str:
        day_ms, month_ms = day_and_month_start_ms(now_ms)
        spans: tuple[tuple[str, float, str, tuple[str | int]], ...] = (
            ("incident", budget.incident, "incident = ? AND incident != ''", (call.incident,)),
            ("day", budget.day, "at_ms >= ?", (day_ms,)),
            ("month", budget.month, "at_ms >= ?", (month_ms,)),
        )
        for name, dollars, where, values in spans:
            query = f"SELECT coalesce(sum(cost), 0) FROM calls WHERE {where}"  # noqa: S608 -- words of ours
            spent = self._db.execute(query, values).fetchone()[0]
            if spent + call.worst > dollars * NANO:
                return (
                    f"{spent / NANO:.4f} of the {dollars:g} dollars per {name} are spent "
                    f"or reserved, and {call.model} may cost {call.worst / NANO:.4f}; "
                    f"raise {name} in [llm.budget_usd]"
                )
        return ""

    def settle(self, number: int, it: LlmCallOutcome) -> None:
        """Replace the cost reserved for the given LLM call by the call's actual outcome and cost.

        If the token usage is unknown, the reserved worst-case cost remains.
        """
        usage = it.usage
        with self._db:
            self._db.execute(
                "UPDATE calls SET settled = 1, verdict = ?, why = ?, cause = ?, strong_cost = ?, "
                "cost = CASE WHEN ? THEN ? ELSE cost END, input = ?, output = ? WHERE id = ?",
                (
                    it.verdict,
                    it.why,
                    it.cause,
                    it.fallback_cost,
                    usage is not None,
                    it.cost,
                    usage.input if usage is not None else 0,
                    usage.output if usage is not None else 0,
                    number,
                ),
            )

    def cost_of(self, request_id: str) -> int:
        """Return the cost so far of the LLM request with the given id, in billionths of a dollar.

        Extra calls made only to compare the quality of two models are excluded.
        """
        query = "SELECT coalesce(sum(cost), 0) FROM calls WHERE asked = ? AND NOT compares"
        return int(self._db.execute(query, (request_id,)).fetchone()[0])

    def fallback_cost_of(self, request_id: str, tier: str) -> int:
        """Return what the fallback model would have cost for one tier's turns of an investigation."""
        query = "SELECT coalesce(max(strong_cost), 0) FROM calls WHERE asked = ? AND tier = ?"
        return int(self._db.execute(query, (request_id, tier)).fetchone()[0])

    def record_verdict(self, request_id: str, why_not: str) -> None:
        """Mark the last turn of an investigation as accepted, or as refused for the given reason."""
        with self._db:
            self._db.execute(
                "UPDATE calls SET verdict = ?, why = ? WHERE verdict = 'step' "
                "AND id = (SELECT max(id) FROM calls WHERE asked = ?)",
                ("refused" if why_not else "accepted", why_not, request_id),
            )

    def judge(self, *, helped: bool) -> str:
        """Record the user's feedback on whether the last valid LLM answer was helpful.

        Return that answer's task type, or "" if there is no such answer.
        """
        with self._db:
            self._db.execute("BEGIN IMMEDIATE")
            last = self._db.execute(
                "SELECT asked, task FROM calls WHERE verdict = 'accepted' AND NOT compares ORDER BY id DESC LIMIT 1"
            ).fetchone()
            if last is None:
                return ""
            self._db.execute("INSERT OR REPLACE INTO judged VALUES (?, ?)", (last[0], helped))
            self._db.execute("DELETE FROM judged WHERE asked NOT IN (SELECT asked FROM calls)")
        return str(last[1])

    # --- reports ------------------------------------------------------------------------------------

    def spent_usd(self, since_ms: int) -> float:
        """Return the dollars spent since ``since_ms``, including reservations."""
        found = self._db.execute("SELECT sum(cost) FROM calls WHERE at_ms >= ?", (since_ms,))
        return (found.fetchone()[0] or 0) / NANO

    def lines(self, since_ms: int) -> list[LlmTaskUsage]:
        """Return the usage and cost of each task type since ``since_ms``."""
        rows = self._db.execute(
            "SELECT task, coalesce(group_concat(DISTINCT model), ''), count(*), sum(good), sum(cost), "
            "sum(strong), count(helped), coalesce(sum(helped), 0) FROM (SELECT asked, task, max(verdict = 'accepted') AS good, sum(cost) AS cost, "
            "max(strong_cost) AS strong, max(CASE verdict WHEN 'accepted' THEN model END) AS model "
            "FROM calls WHERE at_ms >= ? AND NOT compares GROUP BY asked) LEFT JOIN judged USING (asked) "
            "GROUP BY task ORDER BY task",
            (since_ms,),
        )
        return [
            LlmTaskUsage(
                task, models, requests, accepted, cost / NANO, fallback_cost / NANO, judged, helped
            )
            for task, models, requests, accepted, cost, fallback_cost, judged, helped in rows
        ]

    def refusals(self, since_ms: int) -> list[tuple[str, int]]:
        """Return the five most frequent reasons why answers were not shown, with their counts."""
        return self._db.execute(
            "SELECT why, count(*) AS often FROM calls WHERE at_ms >= ? AND why != '' "
            "GROUP BY why ORDER BY often DESC, why LIMIT 5",
            (since_ms,),
        ).fetchall()

    def comparison(self, since_ms: int) -> ModelComparison:
        """Return how the fallback model's answers compared with accepted answers of the cheap model."""
        row = self._db.execute(
            "SELECT count(*), sum(strong.verdict = 'accepted'), sum(strong.cause = cheap.cause) "
            "FROM calls AS strong JOIN calls AS cheap ON cheap.asked = strong.asked "
            "AND NOT cheap.compares AND cheap.verdict = 'accepted' "
            "WHERE strong.compares AND strong.at_ms >= ?",
            (since_ms,),
        ).fetchone()
        return ModelComparison(*(it or 0 for it in row))


def cost_store_path(paths: DataPaths) -> Path:
    """Return the path of the database of LLM costs.

    It is in the data directory. Demos, which have no settings file, share one in the user's state directory.
    """
    if paths.settings.exists():
        return paths.llm_worker / "accounts.sqlite"
    return platformdirs.user_state_path("incident-commander") / "models.sqlite"


def day_and_month_start_ms(now_ms: int) -> tuple[int, int]:
    """Return the start of the UTC day and of the UTC month that contain ``now_ms``."""
    now = datetime.fromtimestamp(now_ms / 1_000, UTC)
    today = now.replace(hour=0, minute=0, second=0, microsecond=0)
    return _ms(today), _ms(today.replace(day=1))


def _ms(at: datetime) -> int:
    return round(1_000 * at.timestamp())
