"""Mapping of English and German words, including misspelled ones, to concepts. No I/O.

A question is treated as a set of concepts, so word order and grammar are ignored. Each concept has
many synonyms.
"""

import re
import unicodedata
from difflib import get_close_matches
from enum import StrEnum

MIN_SIMILARITY = 0.84
"""Minimum similarity for spelling correction. It allows one extra, missing or misplaced letter."""
SHORT_WORD_LETTERS = 5
"""Length below which a word is too short for fuzzy matching and only swapped letters are corrected."""
MIN_STEM_LETTERS = 4
_ENDING = re.compile(r"(?<=\w{4})(?:ing|ies|ed|es|s|y)$")


class Concept(StrEnum):
    """A meaning that a word in a question can have."""

    ACK = "answered"
    AGENT = "agent"
    ALTER = "altered"
    APPROVE = "approved"
    AVOID = "avoided"
    BEFORE = "before"
    CALL = "called"
    COUNT = "how many"
    DO = "to be done"
    DONE = "done"
    END = "over"
    EVER = "ever"
    EVERY = "every"
    FILLER = ""
    FREEZE = "frozen"
    FUTURE = "to come"
    GUILT = "whose fault"
    HELP = "helped"
    HOW = "how"
    INCIDENT = "incident"
    INCIDENTS = "incidents"
    IS = "is"
    LENGTH = "how long"
    LIE = "lied"
    LOSE = "lost"
    FIX = "mended"
    MONEY = "money"
    MOST = "the most"
    MOSTLY = "most often"
    NOTE = "noted"
    NOW = "now"
    PART = "some service"
    """A generic word that accompanies a name, such as "service" or "pod"."""
    PEOPLE = "users"
    OFTEN = "how often"
    OPEN = "open"
    REPAIR = "repair"
    RUNBOOK = "runbook"
    SITE = "site"
    """The user-facing product as a whole."""
    SUMMARY = "story"
    SPAN = "minutes"
    SURE = "sure"
    THING = "thing"
    """A possible topic of an incident that is not a service name, such as "disk"."""
    FAILURE = "trouble"
    HEALTHY = "well"
    WHEN = "when"
    WHO = "who"
    WHY = "why"


_WORDS = {
    Concept.ACK: "ack acked acks acking acknowledg* acknowledged dran dealing handling taking-care kuemmert looking-after on-it working-on answered respond* reacted quittier* geantwortet reagiert",
    Concept.AGENT: "agent agents agenten",
    Concept.ALTER: (
        "alter altered change changed changes changing deploy* release released releases rollout rolled-out update* "
        "upgrade* modif* merge* config* ship shipped pushed went-live gone-live live setting settings commit commits "
        "version versions änder* geänder* veränder* einstellung* ausgerollt neue-version"
    ),
    Concept.APPROVE: "approve* approval signed-off permitted allowed genehmig* freigegeben freigabe erlaubt",
    Concept.AVOID: "stop avoid* prevent* verhinder* vermeid* from-happening",
    Concept.BEFORE: "before earlier previously zuvor vorher again früher repeat* recur*",
    Concept.CALL: (
        "escalat* escalated paging called call paged page pages pager woken woke wake notif* inform informed told alerted rang phoned on-call "
        "oncall contacted angerufen gerufen geweckt benachrichtig* informiert alarmiert verständigt bescheid "
        "bereitschaft rufbereitschaft"
    ),
    Concept.COUNT: "how-many how-much count number wie-viele wie-viel wieviel wieviele anzahl",
    Concept.DO: (
        "the-fix the-remedy go-home sleep schlafen bed bett should-i should-we shall-i shall-we ought-i ought-we must-i must-we can-i can-we need-to to-do what-next what-now how-do do-now next-step "
        "next-steps action recommend* advice muss-ich müssen-wir soll-ich sollen-wir kann-ich können-wir zu-tun todo "
        "was-tun nächste-schritte nächster-schritt tun have-to how-can how-to"
    ),
    Concept.DONE: "done do-about did-you tried try attempt* swarm-do swarm-did you-do getan gemacht unternommen versucht reaction taken by-itself by-themselves its-own their-own von-selbst von-allein",
    Concept.END: "over ended end back recovered recover stopped finished vorbei beendet zurück ende erledigt geendet",
    Concept.EVER: "ever first-time jemals schon-mal schon-einmal zum-ersten already-happened",
    Concept.EVERY: "list all every each liste auflisten alle jeder jede zeige",
    Concept.FREEZE: "unfreeze frozen freeze froze freezing thaw thawed unfrozen automation automatik eingefroren aufgetaut",
    Concept.FUTURE: "next nächste* upcoming scheduled will tomorrow next-week next-month future forecast morgen zukunft nächste-woche predict*",
    Concept.GUILT: "whose fault schuld blame schuldig",
    Concept.HELP: "help helped helps useful geholfen any-good any-use was-gebracht hilft half gebracht successful success effect* erfolgreich worked wirkung",
    Concept.HOW: "how wie",
    Concept.INCIDENT: (
        "incident* outage* downtime* disruption* störung* vorfall ausfall event events alarms alarme "
        "problems interruption* alert alerts alarm"
    ),
    Concept.INCIDENTS: "incidents outages downtimes disruptions interruptions störungen vorfälle ausfälle history past-events",
    Concept.IS: "is are ist sind whats what-is are-there is-there gibt",
    Concept.LENGTH: "mttr ttr time-to how-long how-quickly how-fast wie-schnell duration lasted wie-lange dauer* gedauert wie-lang long lang lange length",
    Concept.LIE: "quarantin* lied lying liar lie convicted byzantine gelogen verurteilt betrogen cheated faulty",
    Concept.LOSE: (
        "blast-radius blast error-rate lose how-bad how-serious wie-schlimm wie-schwer notice noticed bemerkt gemerkt lost losing loss losses verloren verlust* missed damage schaden impact affected betroffen hit hurt "
        "suffered dropped entgangen felt"
    ),
    Concept.FIX: (
        "mitigat* mitigated remediat* remediated fix fixed fixes fixing repair repaired mend mended resolve* solve solved restored remedied remedy repariert "
        "behoben gelöst gefixt geheilt looked-after took-care gekümmert handled handle wiederhergestellt"
    ),
    Concept.MONEY: "money revenue sales euro euros eur dollar dollars usd cost costs geld umsatz kosten gekostet income",
    Concept.MOST: "longest worst biggest most längste* schlimmste* größte* severe",
    Concept.MOSTLY: (
        "flakiest most-often most-frequent most-frequently most-common most-incidents most-outages most-problems most-trouble "
        "fails-most failed-most breaks-most häufigste* häufigsten meisten"
    ),
    Concept.NOTE: "note notes noted notiz* wrote written remark* comment* kommentar* geschrieben schrieb vermerk*",
    Concept.NOW: "now currently right-now at-the-moment jetzt gerade aktuell momentan still immer-noch noch current",
    Concept.OFTEN: "how-often wie-oft often many-times viele-male",
    Concept.SPAN: "seconds minutes hours days sekunden minuten stunden tage",
    Concept.OPEN: "open offen offene unresolved ongoing unfinished ungelöst",
    Concept.PART: (
        "service services server servers cluster system systems app apps api component pod pods dienst dienste "
        "database datenbank db container host machine"
    ),
    Concept.PEOPLE: (
        "users user customer customers people clients visitors buyers kunden kunde nutzer benutzer leute besucher "
        "requests request calls checkouts anfragen anfrage orders payments bestellungen purchases bookings pay paying buy buying bezahlen zahlen kaufen bestellen login logins anmelden transactions"
    ),
    Concept.REPAIR: "restart* rollback roll rolled roll-back rolled-back reboot* neustart* neu-gestartet neugestartet rückgängig kill killed",
    Concept.RUNBOOK: "runbook* playbook* manual documentation anleitung handbuch",
    Concept.SITE: (
        "site website websites webshop webseite seite homepage startseite storefront shop store front-page home-page landing-page "
        "start-page main-page web-site web-page"
    ),
    Concept.SUMMARY: (
        "sitrep sit-rep short-version long-version tl;dr tldr summary summarize summarise overview status situation story report recap details zusammenfassung überblick "
        "stand lage bericht postmortem timeline chronology handover übergabe verlauf chronik"
    ),
    Concept.SURE: "sure certain confident confidence sicher probability likely wahrscheinlich*",
    Concept.THING: "disk platte festplatte password passwort certificate zertifikat",
    Concept.FAILURE: (
        "flaky flapping fail* broke broken break breaks breaking down slow slower slowly crash* hang hangs hung hanging stuck died "
        "dead die dying trouble problem issue issues error errors wrong unavailable unreachable offline timeout* "
        "timing-out leak* unhealthy ill sick burning fire hiccup* blip* glitch* degraded bad kaputt langsam* "
        "abgestürzt absturz hängt hing fehler* probleme ausgefallen gestört fehlgeschlagen schief weg tot happen* "
        "passiert geschehen los going-on went-on gone red rot brennt defekt defect mess crisis spike overloaded "
        "full voll unwell throwing 500 500s 502 503 504 unerreichbar ging geht funktionier* streikt spinnt lahm"
    ),
    Concept.HEALTHY: "ok okay fine well good clear alright healthy up reachable available running working works work green alright gut gesund läuft grün ordnung normal stable stabil",
    Concept.WHEN: "when since-when what-time wann seit-wann uhrzeit begin* began start started beginn angefangen begonnen fing time date",
    Concept.WHO: "operator operators responder responders who whom wer wen wem anybody anyone somebody someone jemand",
    Concept.WHY: (
        "why cause* reason reasons root root-cause warum wieso weshalb ursache* grund auslöser trigger* culprit explain "
        "how-come because woran lag verursacht suspect* rca source behind explanation erklär*"
    ),
    Concept.FILLER: (
        "a an the this that these those it its it's he she they them their we us our i me my you your and or but if "
        "so as at by for from in into of off on onto out to too with without about around after during between until "
        "till than then there here where what whats which was were be been being am do does did doing has "
        "have had having can could would should shall ought must may might not no yes any anything something everything nothing "
        "some many much more less few other others one two three first second last past recent recently "
        "latest newest most-recent most-recently new old ago just yet only also even please tell show give say said know let see look get got "
        "gets leave make made need want whether whatever really quite very exactly actually ever since while hey hi hello thanks "
        "am pm utc o'clock s t re ve ll d m per vs via etc "
        "der die das den dem des ein eine einen einem einer eines und oder aber wenn ob als am an auf aus bei beim bis "
        "für im in ins mit nach ohne seit über um unter vom von vor wegen während zu zum zur was welche welcher welches "
        "welchen wo war waren sei wird wurde wurden worden werden bin hat haben hatte hatten kann konnte "
        "können soll sollte muss nicht kein keine keinen ja nein alles etwas nichts viele mehr wieder "
        "schon denn mal doch nur auch eigentlich bitte mir uns wir ich du ihr sie er es man sich da dann dort hier "
        "letzte letzten letzter letztes diese dieser dieses diesen dabei dazu damit dagegen davon daran dass gab machen machst "
        "zeig sag uhr swarm schwarm engine log ledger team platform "
        "production prod fleet stuff things thing whole entire total state "
        "detail up-to quick brief kurz ich-will will-ich "
        "big small short major minor main real night morning evening afternoon noon midnight "
        "nacht abend mittag vormittag nachmittag früh day days week weeks month months hour minute "
        "tag woche wochen monat stunde minute against like same kind type sort way ways "
        "lunch meeting miss idea idee shift schicht understand mean means think believe "
        "seem seems seemed look looks looking watch seen saw hear heard find found ask asked answer question frage lets "
        "please bitte danke thx dont didnt isnt wasnt arent cant couldnt wont couldn didn doesn isn wasn aren weren don "
        "hasn haven hadn shouldn wouldn ain konnten könnte musste sollten wollte möchte würde hätte wäre "
        "able unable possible impossible suddenly plötzlich several various same different certain specific similar "
        "lot lots bit little anyway maybe perhaps vielleicht wohl etwa ungefähr circa genau "
        "immer nie never always sometimes manchmal soon later früher später sofort immediately "
        "turned turns turning become became worse better besser schlechter "
        "exact exactly rough roughly across through throughout along everyone "
        "everybody no-one folks guys man mate dude jungs colleague colleagues kollege kollegen "
        "tf wtf hell heck damn verdammt bloody actual right left such quick quickly fast schnell early late spät "
        "run runs ran use using used follow pick choose read affecting concerning regarding bezüglich betreffend hinsichtlich involved beteiligt related "
        "come came comes go goes going went put take takes took turn keep kept next far near both own nobody none else"
    ),
}


def normalize_word(word: str) -> str:
    """Convert ``word`` to lower case and remove accents: ``Störung`` becomes ``stoerung``."""
    folded = word.casefold()
    if folded.isascii():
        return folded  # Fast path: most incident text is ASCII.
    for letter, replacement in (("ä", "ae"), ("ö", "oe"), ("ü", "ue"), ("ß", "ss"), ("’", "'")):
        folded = folded.replace(letter, replacement)
    return "".join(
        it for it in unicodedata.normalize("NFKD", folded) if not unicodedata.combining(it)
    )


def _table(*, stems: bool) -> dict[str, Concept]:
    found: dict[str, Concept] = {}
    for idea, words in _WORDS.items():
        for word in normalize_word(words).split():
            if word.endswith("*") == stems:
                found.setdefault(word.rstrip("*"), idea)
    return found


_EXACT = _table(stems=False)
_STEMS = _table(stems=True)
_SPELLING_CANDIDATES = [
    word for word, idea in (_EXACT | _STEMS).items() if len(word) >= SHORT_WORD_LETTERS and idea
]
_SWAPPED = {
    (it[0], "".join(sorted(it))): it for it in reversed(_EXACT) if 2 < len(it) <= SHORT_WORD_LETTERS
}
_ADVERB = re.compile(r"\w{3,}(?:ly|weise)")
"""Matches adverbs, which rarely change what a question asks for."""


def concept_of(word: str) -> Concept | None:
    """Return the meaning of a word in a question, such as ``Concept.WHY`` for "cause".

    ``word`` is a normalized word or a hyphenated word pair. Return None if it is unknown.
    """
    if (found := _EXACT.get(word)) is not None or "-" in word:
        return found
    stem = max((it for it in _STEMS if word.startswith(it)), key=len, default="")
    if stem:
        return _STEMS[stem]
    if word.isdigit() or _ADVERB.fullmatch(word):
        return Concept.FILLER
    return None


def is_filler(word: str) -> bool:
    """Check whether a normalized word is a stop word."""
    return _EXACT.get(word) is Concept.FILLER


def is_same_word(typed: str, written: str) -> bool:
    """Check whether a word of a question is a form or an abbreviation of a word of an incident."""
    stem = _ENDING.sub("", typed)
    return typed == written or (len(stem) >= MIN_STEM_LETTERS and written.startswith(stem))


def concept_of_misspelled(word: str) -> Concept | None:
    """Correct the spelling of ``word`` and return its meaning as a ``Concept``, or None."""
    if len(word) <= SHORT_WORD_LETTERS and (
        swapped := _SWAPPED.get((word[:1], "".join(sorted(word))))
    ):
        return _EXACT[swapped]
    close = closest_spelling(word, _SPELLING_CANDIDATES)
    return (_EXACT.get(close) or _STEMS.get(close)) if close else None


def closest_spelling(word: str, names: list[str]) -> str:
    """Return the entry of ``names`` that ``word`` is a misspelling of, or an empty string."""
    if len(word) < SHORT_WORD_LETTERS:
        return ""
    # A different first letter usually makes a different word, as in "hacked" and "acked".
    alike = [it for it in names if it[:1] == word[0]]
    return next(iter(get_close_matches(word, alike, 1, MIN_SIMILARITY)), "")
