"""What an agent does next: the duties that follow from the council's fold and its own window (pure).

The mind holds no clock: wall time and monotonic time come in with every step. What it has said is
remembered, because saying something different later would be evidence against it; the process
around it keeps that memory on disk (``StatementLog``).

Here is who speaks when, and that each thing is said once. What there is to say is found out by others:
``opening``, ``diagnosis`` and ``conclusive``, ``resolution``, ``assessment``, ``verification``.
"""

from collections.abc import Iterator
from itertools import islice
from typing import Protocol

import msgspec

from engine.agents import diagnosis, repair_planning, standing_orders
from engine.agents.assessment import is_timely, judge, rests_on_relayed, span_ms
from engine.agents.conclusive import CONCLUSIVE_PERMILLE, is_conclusive, may_be_in_vain
from engine.agents.for_people import is_for_people
from engine.agents.left_in_peace import is_one_of_many, is_overdue, is_worth_waiting, why_it_waits
from engine.agents.likeness import with_memory
from engine.agents.opening import (
    DEPUTY_OPENS_AFTER_MS,
    FURTHER_OPENS_AFTER_MS,
    SETTLE_MS,
    Lookout,
)
from engine.agents.own_questions import has_yet_to_look, said_ill, suffers_since_ms, suspects_of
from engine.agents.past_attempts import had_gone, replaced, spent, turned_away_ms
from engine.agents.patience import PAST_THE_END_MS, TO_ANSWER_MS, deadlines, suited
from engine.agents.resource_kinds import known_evidence, known_hypotheses
from engine.agents.scope import causes_of, suspects
from engine.agents.sources import named_by, sources_of, unsettled
from engine.agents.stopwatch import Now, Stopwatch
from engine.agents.verification import has_failed, is_over
from engine.cluster.certificate import certificate_digest, sign_body
from engine.codec import digest_of, encode
from engine.council import Council, Incident, IncidentStatus, Proposal
from engine.council.authority import role_of
from engine.signing import Signer
from engine.telemetry.sliding_window import STALE_MS, SlidingWindow
from engine.telemetry.turns import all_asked_ms
from engine.vocabulary import (
    MAX_ITEMS,
    AgentId,
    Anomaly,
    Assessed,
    Certified,
    Cited,
    Cleared,
    Corroborated,
    Diagnosed,
    Eased,
    Elapsed,
    IncidentKey,
    Opened,
    Operation,
    Outdated,
    Proposed,
    Recovered,
    Role,
    ServiceName,
    Step,
    Verdict,
    Worse,
)

# With what other modules define and programs import from here.
__all__ = [
    "CONCLUSIVE_PERMILLE",
    "DEPUTY_OPENS_AFTER_MS",
    "FURTHER_OPENS_AFTER_MS",
    "PEER_PROPOSES_AFTER_MS",
    "SETTLE_MS",
    "Mind",
    "Now",
    "StatementLog",
]

PEER_PROPOSES_AFTER_MS = 500
"""How long each agent of a role leaves the plan to the one before: one is judged sooner than three."""

OVERDUE_ESCALATES_MS = 5_000
"""How long an incident still waits for an overdue start while users fail."""
SAY_AGAIN_MS = 30_000
_STANDING = "standing"
MOST_SEEN = 64
MOST_AT_ONCE = 8
"""Of what can wait; a whole fleet may have been restarted."""


class StatementLog(Protocol):
    """Remembers, over crashes too, what this agent has said where it must not say two things."""

    def recall(self, identity: str) -> Operation | None:
        """What was said under ``identity``."""
        ...

    def remember(self, identity: str, operation: Operation) -> None:
        """Keep ``operation``; durable when it returns."""
        ...


class Mind:
    """One agent's reasoning over its own window and the council's state."""

    def __init__(
        self,
        agent: AgentId,
        signer: Signer,
        council: Council,
        window: SlidingWindow,
        spoken: StatementLog,
    ) -> None:
        """Begin with nothing seen; ``council`` and ``window`` are kept up to date by the shell."""
        role = role_of(agent, council.genesis)
        assert role is not None, f"{agent} is no agent of this cluster"
        self.agent = agent
        self.role = role
        self._signer = signer
        self._council = council
        self._window = window
        self._spoken = spoken
        self._lookout = Lookout(agent, role, council, window)
        self._stopwatch = Stopwatch()
        self._said: set[tuple[str, ...]] = set()
        self._seen: dict[IncidentKey, tuple[Anomaly, ...]] = {}
        """By open incident, what this process itself saw when it said so."""

    # --- one step -------------------------------------------------------------------------------

    def step(self, now: Now) -> list[Operation]:
        """Everything that this agent has to say now; each thing is said once."""
        self._window.forget_alerts(now.unix_ms)
        said: list[Operation] = list(self._lookout.watch(now))
        for operation in said:
            if isinstance(operation, Opened):
                self._seen[operation.incident] = operation.anomalies
        for incident in self._council.open_incidents:
            said += self._attend(incident, now)
        epoch = str(self._council.genesis.epoch)
        said += islice(self._stand_by(epoch, now), MOST_AT_ONCE)
        # What is remembered is bounded by what is open.
        live = {incident.key for incident in self._council.open_incidents}
        self._stopwatch.keep_only(live)
        self._said = {key for key in self._said if key[1] in live or key[1] == epoch}
        known = self._council.incidents  # A claim may not have been ordered yet.
        kept = [it for it in self._seen.items() if it[0] in live or it[0] not in known]
        self._seen = dict(kept[-MOST_SEEN:])
        return said

    def _stand_by(self, epoch: str, now: Now) -> Iterator[Operation]:
        """What there is to say beside incidents."""
        waiting = standing_orders.due(self._council, self._window, self.agent, now.unix_ms)
        due = {(_STANDING, epoch, digest_of("said", encode(it)).hex()): it for it in waiting}
        # What the log has is due no more, and need not be remembered.
        self._said = {it for it in self._said if it[0] != _STANDING or it in due}
        for identity, operation in due.items():
            if self._once(*identity):
                yield operation

    def _once(self, *identity: str) -> bool:
        """Whether this was not said before; ``identity`` names its incident, or the epoch, second."""
        if identity in self._said:
            return False
        self._said.add(identity)
        return True

    def _attend(self, incident: Incident, now: Now) -> Iterator[Operation]:
        """What there is to say of an open incident, by where it is."""
        self._stopwatch.entered(incident, now)
        yield from self._corroborate(incident, now)
        yield from self._cite(incident)
        if self._council.worked_on(incident) is not None:
            # It waits for people, and so does every step's time.
            self._stopwatch.begin_anew(incident, now)
            yield from self._judge_recovered(incident, now)
            return
        if self._comes_back(incident, now):
            self._stopwatch.begin_anew(incident, now)
        match incident.status:
            case IncidentStatus.OPEN | IncidentStatus.DIAGNOSED:
                yield from self._diagnose(incident, now)
                yield from self._propose(incident, now)
            case IncidentStatus.PROPOSED | IncidentStatus.AWAITING_APPROVAL:
                yield from self._assess_all(incident, now)
                yield from self._find_outdated(incident, now)
                yield from self._renew(incident, now)
            case IncidentStatus.DECIDED:
                yield from self._certify(incident, now)
                yield from self._renew(incident, now)
            case IncidentStatus.ACTED:
                yield from self._judge_worse(incident, now)
            case _:
                pass
        yield from self._judge_recovered(incident, now)
        yield from self._elapse(incident, now)

    def _comes_back(self, incident: Incident, now: Now) -> bool:
        """Whether what is suspected is just being started: until it serves, no plan is missed."""
        diagnosed = incident.last_diagnosis
        if incident.status is not IncidentStatus.DIAGNOSED or diagnosed is None:
            return False
        if not diagnosed.hypotheses:
            return False
        suspect = diagnosed.hypotheses[0].service
        if is_one_of_many(self._window, suspect, now.unix_ms):
            return False  # Nothing that comes by itself is waited for.
        if not why_it_waits(self._window, suspect, now.unix_ms):
            return False
        since_ms = self._stopwatch.awaited(incident, now).unix_ms
        users_fail = suffers_since_ms(self._window, now.unix_ms) is not None
        is_late = is_overdue(self._window, suspect, now.unix_ms)
        if users_fail and is_late and now.unix_ms - since_ms >= OVERDUE_ESCALATES_MS:
            return False  # The grace period must not delay the page.
        return is_worth_waiting(self._window, suspect, since_ms, now.unix_ms)

    # --- whose turn it is -----------------------------------------------------------------------

    def _is_my_turn(self, incident: Incident, role: Role, step: Step) -> bool:
        if self.role is role:
            return True
        return self._council.says_enough(incident.attempt.elapsed.get(step, ()))

    def _peers_ahead(self, attempt: int) -> int:
        """How many agents of the same role come first; whoever began an attempt is last in the next."""
        peers = [it.id for it in self._council.genesis.agents if it.role == self.role]
        return (peers.index(self.agent) - attempt + 1) % len(peers)

    # --- from a claim to a plan -----------------------------------------------------------------

    def _corroborate(self, incident: Incident, now: Now) -> Iterator[Operation]:
        waiting = {IncidentStatus.CLAIMED, IncidentStatus.OPEN}
        if self.agent in incident.witnesses or incident.status not in waiting:
            return
        signs = self._lookout.signs_of(incident, now)
        if signs and self._once("corroborated", incident.key):
            self._seen[incident.key] = signs
            yield Corroborated(incident.key, signs)

    def _cite(self, incident: Incident) -> Iterator[Operation]:
        """Name what showed this agent the trouble, so that it outlives whoever has seen it."""
        seen = self._seen.get(incident.key)
        if self._council.law.fold < Cited.SINCE or seen is None:
            return
        if self.agent not in incident.witnesses or not self._once("cited", incident.key):
            return
        sources = sources_of(self._window, seen)
        if sources:
            yield Cited(incident.key, sources)

    def _diagnose(self, incident: Incident, now: Now) -> Iterator[Operation]:
        if not self._is_my_turn(incident, Role.DIAGNOSIS, Step.DIAGNOSE):
            return
        if self.agent in incident.attempt.diagnoses:
            return
        manifest = self._council.manifest
        found = diagnosis.rank(
            self._window,
            manifest,
            now.unix_ms,
            suspects(incident, self._council.open_incidents, manifest),
            replaced(incident),
        )
        suspected = with_memory(found.hypotheses, incident, self._council)
        since = self._stopwatch.watched_since(incident, now)
        if not is_conclusive(suspected, self._window, since, now):
            return
        if not suspected and self._has_yet_to_look(said_ill(incident), incident, now):
            return  # Others have; when the time for a diagnosis is over, they may say who it is.
        if self._once("diagnosed", incident.key, str(incident.attempt.number)):
            fold = self._council.law.fold
            hypotheses = known_hypotheses(suspected, fold)
            ruled_out = known_hypotheses(found.ruled_out, fold)
            yield Diagnosed(incident.key, incident.attempt.number, hypotheses, ruled_out)

    def _propose(self, incident: Incident, now: Now) -> Iterator[Operation]:
        if not self._is_my_turn(incident, Role.RESOLUTION, Step.PROPOSE):
            return
        ahead = self._peers_ahead(incident.attempt.number)
        if self._stopwatch.waited_ms(incident, now) < ahead * PEER_PROPOSES_AFTER_MS:
            return
        diagnosed = incident.attempt.diagnoses.values()
        hypotheses = next((d.hypotheses for d in reversed(list(diagnosed)) if d.hypotheses), ())
        if not hypotheses or self._is_for_people(incident, now):
            return
        plan = repair_planning.plan(
            hypotheses,
            self._window,
            self._council.manifest,
            now.unix_ms,
            now.unix_ms,
            spent(incident, self._window),
            self._council.law.catalogue,
        )
        if plan is None or rests_on_relayed(plan, self._council, self._window, now.unix_ms):
            return  # When nobody else sees it either, people get it.
        opened_ms = self._stopwatch.opened_ms(incident, now)
        if may_be_in_vain(plan, self._window, opened_ms, now.unix_ms):
            return
        if self._once("proposed", incident.key, str(incident.attempt.number)):
            # A margin below what signers accept: their clocks may be behind ours.
            not_after_ms = now.unix_ms + span_ms(plan, self._council) * 9 // 10
            lasting = msgspec.structs.replace(plan, not_after_ms=not_after_ms)
            yield Proposed(incident.key, incident.attempt.number, lasting)

    def _is_for_people(self, incident: Incident, now: Now) -> bool:
        """Whether what is suspected most can only be mended by people, as far as this agent sees."""
        diagnosed = incident.last_diagnosis
        if diagnosed is None or not diagnosed.hypotheses:
            return False
        return is_for_people(
            diagnosed.hypotheses[0],
            self._window,
            self._council.manifest,
            now.unix_ms,
            self._council.law.catalogue,
        )

    # --- from a plan to its certificate ---------------------------------------------------------

    def _assess_all(self, incident: Incident, now: Now) -> Iterator[Operation]:
        for proposal in list(incident.attempt.proposals.values()):
            if self.agent in proposal.assessments or proposal.refused:
                continue
            identity = f"assessed/{proposal.digest.hex()}"
            before = self._spoken.recall(identity)
            given = before or self._assess(incident, proposal, now)
            if given is None:
                continue
            if before is None:
                try:
                    self._spoken.remember(identity, given)
                except OSError:
                    continue  # The disk is full: it is said once it can be kept.
            if self._once("assessed", incident.key, proposal.digest.hex()):
                yield given

    def _assess(self, incident: Incident, proposal: Proposal, now: Now) -> Operation | None:
        """This agent's word on a plan; None while it may still come to see something.

        Whoever has not asked the suspect himself since the trouble began neither refuses nor abstains before he has.
        """
        judgement = judge(
            self.role, proposal.plan, incident, self._council, self._window, now.unix_ms
        )
        patience_ms = self._council.rules.patience.assess_ms // 2
        is_patient = self._stopwatch.waited_ms(incident, now) < patience_ms
        if judgement.verdict is Verdict.ABSTAIN and is_patient:
            return None
        suspect = {proposal.plan.hypothesis.service}
        if judgement.verdict is not Verdict.ACCEPT and self._has_yet_to_look(
            suspect, incident, now
        ):
            return None
        return Assessed(
            incident.key,
            proposal.digest,
            judgement.verdict,
            judgement.score_permille,
            known_evidence(judgement.evidence, self._council.law.fold),
        )

    def _may_look(self, services: set[ServiceName], incident: Incident, now: Now) -> bool:
        """Whether some agent's turn to ask these ``services`` may be still to come since the trouble began."""
        if self._window.awaits_all or not any(map(self._window.is_asked, services)):
            return False
        return self._stopwatch.open_for_ms(incident, now) < all_asked_ms(self._council.genesis.n)

    def _has_yet_to_look(self, services: set[ServiceName], incident: Incident, now: Now) -> bool:
        """Whether this agent's own is."""
        if not self._may_look(services, incident, now):
            return False
        opened_ms = self._stopwatch.opened_ms(incident, now)
        return any(has_yet_to_look(self._window, it, opened_ms, now.unix_ms) for it in services)

    def _find_outdated(self, incident: Incident, now: Now) -> Iterator[Operation]:
        """Say which plans wait for a word though they could not be carried out any more."""
        if self._council.law.fold < Outdated.SINCE:
            return
        for proposal in incident.attempt.proposals.values():
            is_live = not proposal.refused and repair_planning.is_outdated(
                proposal.plan, self._window, now.unix_ms
            )
            if is_live and self._once("outdated", incident.key, proposal.digest.hex()):
                yield Outdated(incident.key, proposal.digest)

    def _renew(self, incident: Incident, now: Now) -> Iterator[Operation]:
        """Have a plan made anew whose last minutes a freeze has taken: nobody failed, so no attempt is used up."""
        live = incident.attempt.live
        if live is None or self._council.law.fold < Outdated.SINCE:
            return
        # Who has started since the freeze knows of it only by a plan that came to him too late.
        came_late = self._stopwatch.entered(incident, now).unix_ms >= live.plan.not_after_ms
        is_short = live.plan.not_after_ms - now.unix_ms < TO_ANSWER_MS
        if (self._council.frozen and is_short) or came_late:
            self._stopwatch.hold_up(incident, now)
        is_over = now.unix_ms >= live.plan.not_after_ms + PAST_THE_END_MS
        # One that is only proposed rests until the thaw, however long that takes.
        is_due = is_over and incident.status is not IncidentStatus.PROPOSED
        is_renewed = is_due and self._stopwatch.was_held_up(incident)
        if is_renewed and self._once("outdated", incident.key, live.digest.hex()):
            yield Outdated(incident.key, live.digest)

    def _certify(self, incident: Incident, now: Now) -> Iterator[Operation]:
        attempt = incident.attempt
        body, chosen = attempt.body, attempt.live
        if body is None or chosen is None or self.agent in attempt.signatures:
            return
        if self._council.frozen or not is_timely(chosen.plan, self._council, now.unix_ms):
            return
        if self._once("certified", incident.key, str(attempt.number)):
            digest = certificate_digest(body)
            signature = sign_body(body, self._signer)
            yield Certified(incident.key, chosen.digest, digest, signature)

    # --- what came of it ------------------------------------------------------------------------

    def _judge_recovered(self, incident: Incident, now: Now) -> Iterator[Operation]:
        underway = {IncidentStatus.DECIDED, IncidentStatus.CERTIFIED, IncidentStatus.UNDOING}
        attempt = incident.attempt
        if incident.status in underway or self.agent in attempt.recovered:
            return
        since_ms = self._stopwatch.entered(incident, now).unix_ms
        if not is_over(incident, self._council, self._window, since_ms, now.unix_ms):
            return
        if unsettled(incident, self._council, self._window, since_ms, now.unix_ms):
            return
        number = str(attempt.number)
        if self._had_gone(incident, now) and self._once("eased", incident.key, number):
            yield Eased(incident.key, attempt.number)
            return  # It has to count before the incident is over.
        # Said again as long as it does not count: trouble may have come back in between.
        again = str(now.monotonic_ms // SAY_AGAIN_MS)
        named = named_by(self.agent, incident, self._council)
        if named:
            # The next word comes once this one counts: they may be ordered the other way round.
            if self._once("cleared", incident.key, number, again):
                yield Cleared(incident.key, named[:MAX_ITEMS])
        elif self._once("recovered", incident.key, number, str(incident.status), again):
            yield Recovered(incident.key, attempt.number)

    def _had_gone(self, incident: Incident, now: Now) -> bool:
        """Whether the trouble was gone before the repair: then that did not help."""
        if incident.status is not IncidentStatus.ACTED or self._council.law.fold < Eased.SINCE:
            return False
        begun_ms = self._stopwatch.certified_ms(incident, now)
        return had_gone(self._window, causes_of(incident), begun_ms)

    def _judge_worse(self, incident: Incident, now: Now) -> Iterator[Operation]:
        attempt = incident.attempt
        if self.agent in attempt.undo_orders:
            return
        if has_failed(incident, self._council, self._window, self._stopwatch, now) and self._once(
            "worse", incident.key, str(attempt.number)
        ):
            yield Worse(incident.key, attempt.number)

    def _elapse(self, incident: Incident, now: Now) -> Iterator[Operation]:
        """Say which steps have had their time, by this agent's own monotonic clock."""
        attempt, waited_ms = incident.attempt, self._stopwatch.waited_ms(incident, now)
        entered_ms = self._stopwatch.entered(incident, now).unix_ms
        is_for_people = self._is_for_people(incident, now)
        lag_ms = self._window.lag_ms(causes_of(incident)) + turned_away_ms(attempt)
        patience = self._council.rules.patience
        awaited = deadlines(incident, patience, entered_ms)
        status_age_ms = self._window.status_age_ms(now.unix_ms)
        is_blind = status_age_ms is not None and status_age_ms > STALE_MS
        for step, after_ms in suited(
            awaited,
            incident,
            is_for_people=is_for_people,
            lag_ms=lag_ms,
            is_blind=is_blind,
            renewal_ms=patience.certify_ms if self._stopwatch.was_held_up(incident) else 0,
        ):
            voices = attempt.elapsed.get(step, ())
            if waited_ms < after_ms or self.agent in voices:
                continue
            if step is Step.ASSESS and self._may_look(suspects_of(incident), incident, now):
                continue
            if self._once("elapsed", incident.key, str(attempt.number), str(step)):
                yield Elapsed(incident.key, attempt.number, step)


Spoken = StatementLog
"""Its former name."""
