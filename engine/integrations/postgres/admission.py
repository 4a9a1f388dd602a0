"""Finds in ``pg_hba.conf`` whether a user can log in without a password. No I/O."""

import re

from engine.observe.checks.datastores.profile import Admission


def postgres_admission(rules: str, user: str, database: str) -> Admission:
    """Return the admission of ``user`` by the first rule of ``pg_hba.conf`` that names it or all users."""
    for line in rules.replace("\\\n", "").splitlines():
        match re.sub(r",\s+", ",", line.partition("#")[0].replace('"', "")).split():
            case ["local", databases, users, method, *_]:
                names = {"all", database, *(("sameuser",) if database == user else ())}
                if names & {*databases.split(",")} and {"all", user} & {*users.split(",")}:
                    methods = {"peer": Admission.PEER, "ident": Admission.PEER}
                    return (methods | {"trust": Admission.ANYBODY}).get(method, Admission.NOBODY)
            case _:
                pass
    return Admission.UNKNOWN
