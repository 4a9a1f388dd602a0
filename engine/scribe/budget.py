"""What models cost: each call is reserved at its worst before it is made, and settled by what was billed.

One file that outlives the scribe. A call that it was killed in stays reserved, so nothing is ever spent unseen.
"""

from datetime import UTC, datetime
from pathlib import Path

import msgspec
import platformdirs

from engine.files import open_or_begin
from engine.paths import RunPaths
from engine.scribe.model import Usage
from engine.scribe.prices import NANO
from engine.scribe.settings import Most

KEPT_MS = 400 * 86_400_000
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
"""


class Call(msgspec.Struct, frozen=True):
    """One call, before it is made."""

    asked: str
    """The same for all calls of one order."""
    incident: str
    task: str
    tier: str
    model: str
    worst: int
    """Billionths of a dollar."""
    compares: bool = False
    """Whether it only measures what another model's answer is worth."""


class Settled(msgspec.Struct, frozen=True):
    """What came of it."""

    verdict: str
    """``accepted``, ``refused`` by the checks, or ``failed``."""
    why: str = ""
    usage: Usage | None = None
    """None where nobody says: then the worst case stays."""
    cost: int = 0
    strong_cost: int = 0
    """What the strong model would have cost for the same tokens."""
    cause: str = ""


class Line(msgspec.Struct, frozen=True):
    """All that was asked for one task."""

    task: str
    models: str
    """Whoever wrote an accepted answer."""
    asked: int
    accepted: int
    cost_usd: float
    """Refused answers included."""
    strong_usd: float
    """What the strong model alone would have cost, for as many tokens."""
    judged: int = 0
    """Accepted answers of which a reader said whether they helped."""
    helped: int = 0


class Comparison(msgspec.Struct, frozen=True):
    """Answers that the strong model was asked for too, only to compare."""

    asked: int = 0
    strong_accepted: int = 0
    same_cause: int = 0


class Accounts:
    """The file."""

    def __init__(self, path: Path) -> None:
        """Open it, or begin it."""
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._db = open_or_begin(path, _SCHEMA)

    def close(self) -> None:
        """Close the file."""
        self._db.close()

    def reserve(self, call: Call, most: Most, now_ms: int) -> int | str:
        """The number under which ``call`` may be made, or why there is no money for it."""
        with self._db:
            self._db.execute("BEGIN IMMEDIATE")
            if call.worst and (why := self._too_dear(call, most, now_ms)):
                return why
            self._db.execute("DELETE FROM calls WHERE at_ms < ?", (now_ms - KEPT_MS,))
            number = self._db.execute(
                "INSERT INTO calls (at_ms, asked, incident, task, tier, model, cost, compares) "
                "VALUES (?, ?, ?, ?, ?, ?, ?, ?)",
                (now_ms, *msgspec.structs.astuple(call)),
            ).lastrowid
        assert number is not None, "SQLite numbers every row"
        return number

    def _too_dear(self, call: Call, most: Most, now_ms: int) -> str:
        day_ms, month_ms = begin_of(now_ms)
        spans: tuple[tuple[str, float, str, tuple[str | int]], ...] = (
            ("incident", most.incident, "incident = ? AND incident != ''", (call.incident,)),
            ("day", most.day, "at_ms >= ?", (day_ms,)),
            ("month", most.month, "at_ms >= ?", (month_ms,)),
        )
        for name, dollars, where, values in spans:
            query = f"SELECT coalesce(sum(cost), 0) FROM calls WHERE {where}"  # noqa: S608 -- words of ours
            spent = self._db.execute(query, values).fetchone()[0]
            if spent + call.worst > dollars * NANO:
                return (
                    f"{spent / NANO:.4f} of {dollars:g} dollars for the {name} are spent or reserved, "
                    f"and {call.model} may cost {call.worst / NANO:.4f}; raise {name} in [models.most]"
                )
        return ""

    def settle(self, number: int, it: Settled) -> None:
        """Note what call ``number`` came to; without a usage its worst case stays."""
        usage = it.usage
        with self._db:
            self._db.execute(
                "UPDATE calls SET settled = 1, verdict = ?, why = ?, cause = ?, strong_cost = ?, "
                "cost = CASE WHEN ? THEN ? ELSE cost END, input = ?, output = ? WHERE id = ?",
                (
                    it.verdict,
                    it.why,
                    it.cause,
                    it.strong_cost,
                    usage is not None,
                    it.cost,
                    usage.input if usage is not None else 0,
                    usage.output if usage is not None else 0,
                    number,
                ),
            )

    def cost_of(self, asked: str) -> int:
        """What one order has cost so far, in billionths of a dollar; comparisons are not its own."""
        query = "SELECT coalesce(sum(cost), 0) FROM calls WHERE asked = ? AND NOT compares"
        return int(self._db.execute(query, (asked,)).fetchone()[0])

    def judge(self, *, helped: bool) -> str:
        """Note whether the last answer that was shown ``helped`` its reader; its task, empty where there is none."""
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
        """Everything since then, reserved calls included."""
        found = self._db.execute("SELECT sum(cost) FROM calls WHERE at_ms >= ?", (since_ms,))
        return (found.fetchone()[0] or 0) / NANO

    def lines(self, since_ms: int) -> list[Line]:
        """What each task cost."""
        rows = self._db.execute(
            "SELECT task, coalesce(group_concat(DISTINCT model), ''), count(*), sum(good), sum(cost), "
            "sum(strong), count(helped), coalesce(sum(helped), 0) FROM (SELECT asked, task, max(verdict = 'accepted') AS good, sum(cost) AS cost, "
            "max(strong_cost) AS strong, max(CASE verdict WHEN 'accepted' THEN model END) AS model "
            "FROM calls WHERE at_ms >= ? AND NOT compares GROUP BY asked) LEFT JOIN judged USING (asked) "
            "GROUP BY task ORDER BY task",
            (since_ms,),
        )
        return [
            Line(task, models, asked, accepted, cost / NANO, strong / NANO, judged, helped)
            for task, models, asked, accepted, cost, strong, judged, helped in rows
        ]

    def refusals(self, since_ms: int) -> list[tuple[str, int]]:
        """Why answers were not shown, the most frequent reason first."""
        return self._db.execute(
            "SELECT why, count(*) AS often FROM calls WHERE at_ms >= ? AND why != '' "
            "GROUP BY why ORDER BY often DESC, why LIMIT 5",
            (since_ms,),
        ).fetchall()

    def comparison(self, since_ms: int) -> Comparison:
        """How the strong model answered what a cheap one had answered well enough."""
        row = self._db.execute(
            "SELECT count(*), sum(strong.verdict = 'accepted'), sum(strong.cause = cheap.cause) "
            "FROM calls AS strong JOIN calls AS cheap ON cheap.asked = strong.asked "
            "AND NOT cheap.compares AND cheap.verdict = 'accepted' "
            "WHERE strong.compares AND strong.at_ms >= ?",
            (since_ms,),
        ).fetchone()
        return Comparison(*(it or 0 for it in row))


def accounts_of(paths: RunPaths) -> Path:
    """Where the run at ``paths`` counts money: in its own folder, and all rehearsals together in one place."""
    if paths.settings.exists():
        return paths.scribe / "accounts.sqlite"
    return platformdirs.user_state_path("incident-commander") / "models.sqlite"


def begin_of(now_ms: int) -> tuple[int, int]:
    """When the day and the month began that ``now_ms`` is in, by UTC."""
    now = datetime.fromtimestamp(now_ms / 1_000, UTC)
    today = now.replace(hour=0, minute=0, second=0, microsecond=0)
    return _ms(today), _ms(today.replace(day=1))


def _ms(at: datetime) -> int:
    return round(1_000 * at.timestamp())
