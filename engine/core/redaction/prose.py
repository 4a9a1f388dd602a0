"""Reduces a logged error to what is known to be harmless, for text that leaves the machine. No I/O.

Runtimes, libraries and servers write their errors in a small vocabulary. A clause in that vocabulary
stays, with its values masked. Any other clause is an application's own text, which may be about a person.
"""

import re
from collections.abc import Callable
from functools import cache, lru_cache
from itertools import pairwise
from pathlib import Path

from engine.core.redaction.rules import VALUE

TEXT = "<text>"
MIN_KNOWN_WORDS = 3
"""A clause needs this many known words for each unknown one."""
MAX_LINE_CHARS = 2_000

_ENDING = re.compile(r"(?:ie[sd]|e?s|(?:(?<=([b-t]))\1)?(?:ed|ing)|ly|n?'t|'s)$")
_SOURCE = r"\.(?:py|rb|erb|[cm]?[jt]sx?|php|go|java|kt|scala|rs|cs|exs?|erl|p[lm]|lua|cc?|cpp|h|sh|sql|html?)\b"
_SYSTEM_FILE = rf"{_SOURCE}|\.(?:conf|cfg|cnf|ini|env|ya?ml|toml|so(?:\.\d+)*|dll|jar|sock|pid|lock|log|key|crt|pem|db|sqlite3?|service)\b"
_TYPE = (
    r"(?:\w+(?:\.|::|\\))*(?:[A-Z]\w*)?(?:Error|Exception|Throwable|Fault|Timeout|Warning|Exit)\w*"
)
_OCTET = r"(?:25[0-5]|2[0-4]\d|1?\d?\d)"
_HARMLESS = re.compile(
    rf"<[a-z*]+>|\W+|{_TYPE}|[A-Z]\w*(?:(?:::|\\)\w+)+|(?:\w+\.){{2,}}[A-Z]\w*"
    # The codes of errors
    r"|E(?:ACCES|PERM|PIPE|XIST|EXIST|INVAL|IO|ROFS|[MN]FILE|AGAIN|BUSY|ISDIR|DQUOT|PROTO|TIMEDOUT|(?:NO|CONN|ADDR|HOST|NET)[A-Z]+)"
    r"|(?:AH|ORA-|TNS-|MY-|P|TS|CS|E)\d{3,6}|HY\d{3}|\d\d[A-Z]\d\d|x509|utf-?8\w*"
    # Small numbers, quantities, versions, times, the addresses of servers, and calls
    r"|-?\d{1,3}(?:\.\d{1,3})?|(?:[A-Z]+_)?\d\d?\.\d\d?(?:\.\d{1,3}){0,2}(?:-\d\d?)?|\d+(?:\.\d+)?(?:[kKMG]i?B?|[mnµ]?s|%)"
    r"|0x[\da-f]{1,12}|\d\d:\d\d:[\d.,]+Z?|i/o|I/O|HTTP/[\d.]+|[\w.$:>\\*-]+\(\)"
    rf"|{_OCTET}(?:\.{_OCTET}){{3}}(?::\d{{1,5}})?|\[?[\da-f:]*:[\da-f]*\]?:\d{{1,5}}"
    r"|(?:[a-z\d-]+\.){2,}(?:com|net|org|io|test|local|internal|dev|app|cloud|svc)(?::\d{1,5})?"
)
_ADDRESS = re.compile(r"[\w.-]*[a-z][\w.-]*:\d{1,5}|(?:[a-z\d-]+\.){2,}[a-z]{2}")
"""A host, or a person's login. Only the rest of the line shows which."""
_ABOUT_NETWORK = re.compile(
    r"(?i)conn|dial|upstream|backend|listen|bind|tcp|udp|host|server|resol|lookup|proxy|broker|reach"
    r"|time[d ]*out|refused|addr|http|tls|ssl|certificate|dns|socket|port\b|peer|node"
)
_VARIABLE = re.compile(r"[A-Z\d]+(?:_[A-Z\d]+)+")
_ABOUT_VARIABLE = re.compile(
    r"(?i)KeyError|\benv|variable|setting|config|not set|unset|undefined|required|missing"
)
_BEFORE_PERSON = re.compile(
    r"(?i)\b(?:(?:user|customer|account|member|patient|employee|recipient|owner|login)(?:[ _]?(?:name|id))?"
    r"(?: (?:not found|unknown|does not exist|is locked))?"
    r"|(?:log ?in|auth\w*|password|denied|account|session|token)(?: \w+){0,2} for)[:= ]+$"
)
_TOKEN = re.compile(
    r"""(?P<quote>(?<![\w])(?:\\?"[^"\n]*"|'[^'\n]*'(?!\w)|`[^'`\n]*['`]|\u2018[^\u2019\n]*\u2019))"""
    # A time, a database's session, and a port on all addresses
    r"|(?P<harmless>(?:\d{1,4}[-/ ]\w{2,3}[-/ ]?\d{0,4}|(?:[A-Z][a-z]{2} ){1,2}[ \d]\d)[ T:]+\d\d?:\d\d:[\d.,]+Z?(?: ?\+?\d{4})?"
    r"|\w+@\w+(?= [A-Z]+: )|\d+:tid \d+|(?<![\w:]):::\d{1,5}\b)"
    # A date or a phone number, and any other word
    r"|\d+(?:[ /-]\d+){2,}(?![\w:.])|<[a-z*]+>|\[[\da-f:]+\]:\d+|[/$.]*\w(?:[\w/$\\@%+~#'.-]|::?(?=[\w/])|->|<(?:secret|value)>)*(?<![.'])(?:\(\))?"
)
_CLAUSE_END = re.compile(r"[:;.!?|\]](?:\s|$)|\s[-(\[]|[(\[]$|\)")
_NAMES_OBJECT = re.compile(
    r"(?i)(?:\b(?:table|column|relation|constraint|schema|database|db|function|method|class|module|attribute|property"
    r"|variable|constant|directive|(?:keyword|positional) argument|bean|middleware|placeholder|upstream|host)s?(?: named?)?"
    r"|import(?: name)?|such file --|ENOTFOUND|EAI_AGAIN|lookup|resolve|server (?:at|on)|connect(?:ing|ion)? to|\(reading|invoke"
    r"|NameError: name|ReferenceError:|UnknownHostException:|Invalid (?:filter|command)|constraint failed|import name \S+ from|FATAL: +role|find package|for type|to activate"
    r"|(?-i:password authentication failed for user|Access denied for user|@))[:= (]*$"
)
"""The words before the name of something in a program, a database or a network."""
_AFTER_OBJECT = re.compile(
    r" (?:object|and '|directive|is defined|is not (?:a function|a constructor|iterable))|: command not found| module\)"
)
_PLAIN_WORDS = re.compile(r"[a-z]+|[A-Za-z][a-z]*(?:[ .]+[a-z]+)+")
_BEFORE_COMMAND = re.compile(r"(?:sh|\d|exec|env): $")
_CLASS = re.compile(r"(?:\w+\.)*(?:[A-Z][a-z\d]+){2,}")
_CODE_NAME = re.compile(
    r"(?i)(?:parameter|argument|option|setting|index|extension|library|template|image|unit|queue|role|type|(?<!for )key|task)[:= ]*$"
)
"""The words before something that is a name only if it is spelt like one in a program."""
_NAME = re.compile(r"(?!.*://)[A-Za-z_$@][\w$./:\\@%=-]{0,120}(?:\(\))?|[\d.]{7,15}|\W{1,3}")
_BEFORE_NUMBER = re.compile(
    r"(?i)(?:\b(?:port|line|pid|process|errno|error|size of|limit of)[ =:]+|(?<!pin |otp |ard |ode )[(\[]"
    r"|(?:\b(?:exit|status|error|return|response|reply|result|with|vendor|sql|close)[ _]|[(\[{,:] ?|^)code[ =:]+)$"
)
_AFTER_NUMBER = re.compile(r" ?(?:bytes|milliseconds|ms|seconds|[kKMG]i?B)\b")
_FRAME = re.compile(
    rf'File "[^"]+", line \d+(?:, in [\w<>.]+)?|at (?:async |new )?[\w$.<>/`\[\]]+ ?\([\w./@:-]+:\d+\)'
    rf"|\S+{_SOURCE}:\d+:in [`'][\w .#:<>?!()]+'|(?:[\w/-]+\.)+[\w()*.]+\((?:0x\w+|[{{}}, .?])*\)"
)
_CODE_LOCATION = re.compile(rf'([\w./@-]+{_SOURCE})(?:", line |:| on line |\()(\d+)')
_TOP_DIRECTORIES = re.compile(
    r"/(?:etc|run|proc|sys|dev(?!/shm)|(?:usr/(?:local/)?)?(?:s?bin|lib\w*|etc))/\S*"
    r"|/var/(?:lib|log|backups|cache|run)/[a-z\d_.-]+(?![^/])"
    r"|/(?:var/(?:www|spool|opt)|usr/(?:local/)?(?:share|src)|opt|srv|mnt)/[a-z\d_-]+(?![^/])"
    r"|/(?:var/www|opt|srv|mnt|data)/[a-z\d_.-]+(?=/)"
)
_CUSTOMERS_FILE = re.compile(
    r"(?:^|/)(?:uploads?|attachments|documents|exports|imports)/(?!.*\.(?:py|rb|php|[jt]s)$)"
    r"|(?<![A-Za-z])[A-Z][a-z]+[_-][A-Z][a-z]+(?![A-Za-z])"
)
_LIBRARY = re.compile(
    r"-packages/|/lib/python|node_modules/|/gems/|/vendor/|/go/(?:src|pkg)/|\bat (?:java|jdk|sun|org)\."
)

_COLLECTION = re.compile(r"(?i)[a-z-]+[^su]s|u|user|profile|author|people|customer|account|member")
_ROUTE = re.compile(r"(?<!\w)((?:GET|HEAD|POST|PUT|PATCH|DELETE|OPTIONS|OTHER) )(/[\w/.:*-]*[\w*])")

_QUOTATION = re.compile(
    # What a person wrote for responders, and the name of a change or an alert
    r"(?P<own>\b(?:alert|alarm|undo|reject|under|look for|commits?:|changed:|[Nn]otes?:|noted:?|by the agents\):)"
    r" “[^“”]*”(?:(?:,| and) “[^“”]*”)*)"
    # A cut may have removed either quotation mark.
    r"|(?<=“)(?:[^“”]|“[^“”]*”)+|(?<=…)[^“”]+(?=”)"
)


def edit_quotations(text: str, edit: Callable[[str], str]) -> str:
    """Apply ``edit`` to all that one of the product's sentences quotes from a log or a program."""
    if "“" not in text and "”" not in text:
        return text
    return _QUOTATION.sub(lambda found: found["own"] or edit(found[0]), text)


def may_name_person(parent: str, segment: str) -> bool:
    """Check whether a path's segment is an unknown word that selects a member, as in ``/users/anna``."""
    is_word = re.fullmatch(r"[A-Za-z]+(?:[-_.](?!php$|html?$|aspx?$|jsp$)[A-Za-z]+)*", segment)
    return bool(is_word and _COLLECTION.fullmatch(parent)) and not is_technical(segment)


def without_route_names(text: str, hide: Callable[[str], str] = lambda _: VALUE) -> str:
    """Mask the segments that may name a person in each route, such as ``GET /users/anna``."""

    def masked(route: re.Match[str]) -> str:
        pairs = pairwise(route[2].split("/"))
        return route[1] + "".join(
            f"/{hide(it[1]) if may_name_person(*it) else it[1]}" for it in pairs
        )

    return _ROUTE.sub(masked, text)


@cache
def _vocabulary() -> frozenset[str]:
    lines = Path(__file__).with_name("error_words.txt").read_text(encoding="utf-8").splitlines()
    return frozenset(word for line in lines if line[0] != "#" for word in line.split())


def is_technical(text: str) -> bool:
    """Check whether a word, or each part of one such as ``max_clients``, is in the vocabulary of errors."""
    if text.lower() in _vocabulary():
        return True
    for part in re.findall(r"[A-Z]+(?![a-z])|[^\W\d_][a-z']*|\d{4,}", text):
        word = part.lower()
        stem = _ENDING.sub("", word)
        forms = (word, stem, f"{stem}e", f"{stem}y", stem + stem[-1:]) if stem != word else (word,)
        if _vocabulary().isdisjoint(forms):
            return False
    return True


@lru_cache(maxsize=512)
def without_free_text(line: str) -> str:
    """Return a line of a log with its types, places and technical errors, but without values and other text."""
    if _FRAME.fullmatch(line := line[:MAX_LINE_CHARS]):
        return line
    pieces, clause, end = list[str](), list[tuple[str, re.Match[str]]](), 0
    for token in _TOKEN.finditer(line):
        gap, end = line[end : token.start()], token.end()
        if clause and _CLAUSE_END.search(gap):
            pieces.append(_clause(clause))
            clause = []
        clause.append((gap, token))
    shown = "".join((*pieces, _clause(clause), line[end:]))
    return re.sub(rf"{TEXT}(?:[\s:;,.-]+{TEXT})+", TEXT, shown)


def code_location_in(trace: list[str]) -> str:
    """Return the innermost place in the application's own code, such as ``app.py:12``, or ""."""
    frames = trace[::-1] if any(it.startswith('File "') for it in trace) else trace
    own = (it for it in frames if not _LIBRARY.search(it))
    found = next(filter(None, map(_CODE_LOCATION.search, (*own, *frames))), None)
    return f"{found[1]}:{found[2]}" if found else ""


def _clause(tokens: list[tuple[str, re.Match[str]]]) -> str:
    """Return the tokens with their values masked, or only their types and places if they are free text."""
    shown = [_token(token) for _, token in tokens]
    words = [it for it, (_, token) in zip(shown, tokens, strict=True) if token[0][0].isalpha()]
    unknown = words.count(VALUE)
    has_name = any(
        it == VALUE and token[0].istitle() and token[0].isalpha()
        for it, (_, token) in zip(shown, tokens, strict=True)
    )
    if not has_name and len(words) - unknown >= MIN_KNOWN_WORDS * unknown:
        return "".join(gap + it for it, (gap, _) in zip(shown, tokens, strict=True))
    kept = tokens[0][0]
    for it in shown:
        piece = (
            it
            if re.fullmatch(rf"{_TYPE}|ERROR|FATAL|PANIC|CRITICAL", it)
            or _CODE_LOCATION.fullmatch(it)
            else TEXT
        )
        kept += f" {piece}" if kept != tokens[0][0] else piece
    return kept


def _token(token: re.Match[str]) -> str:
    text, before = token[0], token.string[max(0, token.start() - 48) : token.start()]
    if token["quote"]:
        start = 1 + (text[0] == "\\")
        inner = text[start:-start]
        if re.search(
            r"\b(?:err(?:or)?|msg|message|reason|stderr)\W{1,3}$|(?:Error\(|\(\d+, )$", before
        ):
            return text[:start] + without_free_text(inner) + text[-start:]
        is_kept = _is_known(token, before, inner) or (
            _PLAIN_WORDS.fullmatch(inner) and is_technical(inner)
        )
        return text[:start] + (inner if is_kept else _location(inner)) + text[-start:]
    if token["harmless"] or _is_known(token, before, text):
        return text
    if _BEFORE_PERSON.search(before) and not text.islower():
        return text if text.startswith("<") else VALUE
    if text.isdigit():
        is_kept = _BEFORE_NUMBER.search(before) and len(text) < 6
        return text if is_kept or _AFTER_NUMBER.match(token.string, token.end()) else VALUE
    if re.fullmatch(r"(?![\d.-]+$)(?:[a-z]+/[a-z]+|[\w'.#:-]+)(?:\(\))?", text) and is_technical(
        text
    ):
        return text
    return _location(text)


def _is_known(token: re.Match[str], before: str, text: str) -> bool:
    """Check whether a token is harmless by its form, or by its form and the words around it."""
    if _is_name(token, before, text):
        return True
    if _BEFORE_PERSON.search(before) and re.search(r"[^\W\d]", text):
        return bool(re.fullmatch(rf"<[a-z*]+>|{_TYPE}", text))
    if _HARMLESS.fullmatch(text) or (re.fullmatch(r"\d{1,5}", text) and before.endswith("`:")):
        return True
    if _ADDRESS.fullmatch(text):
        first = re.split(r"[.:-]", text)[0]
        return is_technical(first) or bool(_ABOUT_NETWORK.search(token.string))
    if _VARIABLE.fullmatch(text):
        return any(map(is_technical, text.split("_"))) or bool(_ABOUT_VARIABLE.search(token.string))
    if not before and _CLASS.fullmatch(text) and token.string.startswith(": ", token.end()):
        # The name of this exception does not end in "Error".
        words = re.findall(r"[A-Z][a-z]+", text)
        return "." in text or text.endswith("ed") or any(map(is_technical, words))
    return False


def _is_name(token: re.Match[str], before: str, name: str) -> bool:
    """Check whether the words around a token show that it names something in a program."""
    rest = token.string[token.end() :]
    if not _NAME.fullmatch(name):
        return False
    if rest.startswith(": not found") and _BEFORE_COMMAND.search(before):
        return True
    if _AFTER_OBJECT.match(rest) or (
        _CODE_NAME.search(before) and re.search(r"[_:]|[a-z][A-Z]", name)
    ):
        return True
    # A plain word must end the statement about it, and a person's name has a capital.
    is_last = token["quote"] or re.match(r"$|[:,)]| (?:on|is|does|not|in|for)\b", rest)
    is_word = name.isalpha() and (not is_last or (name.istitle() and "lass" not in before))
    return bool(_NAMES_OBJECT.search(before)) and not is_word


def _location(text: str) -> str:
    """Return a source file, or the harmless parts of a path or a URL. Anything else is a value."""
    found = re.fullmatch(
        r"([a-z+]+://[^/\s]*|unix:|\.{0,2}(?=/)|(?=[\w.-]+/))((?:[\w.<>-]*)/[^?\n]*)?(\?.*)?", text
    )
    if _is_system_file(text):
        return text
    if found is None:
        return VALUE
    # Users choose the names of documents and the ends of routes, and operators those of the top directories.
    parts = (found[2] or "").split("/")
    top = _TOP_DIRECTORIES.match(text)
    kept = top[0].count("/") + 1 if top else 0
    shown = (it if at < kept or is_technical(it) else VALUE for at, it in enumerate(parts))
    return found[1] + "/".join(shown)


def _is_system_file(text: str) -> bool:
    """Check for a file of a program or of its configuration, which no customer has named."""
    found = re.fullmatch(
        rf"[\w./@:+-]+(?:{_SYSTEM_FILE})(?P<line>(?::\d+)*)(?::\w+(?:\(\))?)?", text
    )
    if found is None or found["line"]:
        return found is not None
    is_document = re.search(r"\.html?$", text) and not re.search(r"(?:templates|views)/", text)
    return not (is_document or _CUSTOMERS_FILE.search(text))
