"""Who holds which key after an epoch's orders: speakers, duties, posts, invitations and places (pure)."""

from collections.abc import Collection, Iterable

import msgspec

from engine.cluster.policy_in_force import Amendments, Invitation, Posted
from engine.vocabulary import (
    Accepted,
    Appointed,
    AuthorId,
    Dismissed,
    Enrolled,
    Invited,
    Moved,
)


def with_people(
    due: Amendments, orders: Iterable[object], expired: Collection[AuthorId]
) -> Amendments:
    """``due`` after what ``orders`` say of people, without invitations that have ``expired``."""
    speakers, duties, posts = dict(due.speakers), dict(due.duties), dict(due.posts)
    invitations = dict(due.invitations)
    places = dict(due.places)
    for it in orders:
        match it:
            case Appointed(duty=None):
                speakers[it.name] = it.public_key
            case Appointed(duty=duty) if duty is not None:
                duties[it.name] = duty
            case Enrolled():
                posts[it.name] = Posted(it.post, it.public_key)
                places[it.name] = it.place
            case Moved():
                places[it.name] = it.place
            case Invited():
                invitations[it.name] = Invitation(it.public_key, it.duty, it.until_ms)
            case Accepted() if it.name in invitations:
                duties[it.name] = invitations.pop(it.name).duty
            case Dismissed():
                for held in (speakers, duties, posts, invitations, places):
                    held.pop(it.name, None)
            case _:
                pass
    return msgspec.structs.replace(
        due,
        speakers=speakers,
        duties=duties,
        posts=posts,
        # Who accepted in time is no guest any more.
        invitations={name: it for name, it in invitations.items() if name not in expired},
        places={name: place for name, place in places.items() if place},
    )
