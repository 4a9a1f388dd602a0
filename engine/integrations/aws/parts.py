"""Converts the settings of a resource to the parts that the change log compares. No I/O."""

from hashlib import sha256

import msgspec

from engine.core.types import ChangeKind
from engine.integrations.aws.model import Resource, Setting
from engine.integrations.aws.operations import Call, Region
from engine.integrations.aws.report import drift_warning
from engine.observe.changes.observer import ContentFormat, Part
from engine.observe.changes.undo_risks import CLOUD_SETTING

RESTORE_KEY = "aws"


def content_of(setting: Setting) -> bytes:
    return (setting.content or setting.value).encode(errors="replace")


def part_of(
    service: str, resource: Resource, setting: Setting, region: Region, author: str
) -> Part:
    """Return a setting as a part. It stores the calls that restore it."""
    is_variables = setting.kind is ChangeKind.ENVIRONMENT
    return Part(
        service=service,
        kind=setting.kind,
        name=setting.name,
        content=content_of(setting),
        format=ContentFormat.VARIABLES if is_variables else ContentFormat.TEXT,
        version=setting.value,
        author=author,
        is_restored_exactly=True,
        is_loaded=setting.is_loaded,
        fingerprints={CLOUD_SETTING: sha256(setting.sensitive.encode()).hexdigest()},
        changed_ms=setting.changed_ms,
        restore={RESTORE_KEY: msgspec.json.encode(setting.calls).decode()}
        if setting.is_restorable
        else {},
        undo_command=region.command(*setting.calls),
        reminder="" if is_variables else drift_warning(resource, (setting.name,)),
        replacement_risks=(CLOUD_SETTING,)
        if setting.is_restorable and setting.needs_approval
        else (),
    )


def calls_of(part: Part) -> list[Call]:
    """Return the calls that restore a saved part."""
    return msgspec.json.decode(part.restore[RESTORE_KEY], type=list[Call])
