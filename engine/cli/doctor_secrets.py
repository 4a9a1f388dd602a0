"""The ``[secrets]`` check of ``doctor``."""

import asyncio
from collections.abc import Iterator

from engine.cli.finding import DoctorFinding, DoctorStatus
from engine.config.loader import EngineSettings
from engine.core.aws.secret_store import AWS_SECRETS
from engine.core.codec import Malformed


def examine_secrets(settings: EngineSettings) -> Iterator[DoctorFinding]:
    """Fetch each secret with the user's credentials. The checks that follow can then use them."""
    references = settings.secret_references()
    AWS_SECRETS.add(references)
    asyncio.run(AWS_SECRETS.prefetch(*references))
    for variable in references:
        try:
            AWS_SECRETS.read(variable)
        except Malformed as error:
            remedy = f"check {variable} in [secrets], and your AWS permissions"
            yield DoctorFinding("secrets", DoctorStatus.MISSING, str(error), remedy)
        else:
            yield DoctorFinding("secrets", DoctorStatus.OK, f"{variable} can be read")
