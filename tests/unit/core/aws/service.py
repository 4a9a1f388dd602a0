"""One AWS service without a network: botocore's own client, and an object that answers its calls.

What is asked is checked by the service's model as any call is, and so is what is answered: a required
parameter that is missing, or one that AWS does not know, fails here as it would there.
"""

from collections import Counter
from collections.abc import Callable
from typing import Any

import botocore.session
from botocore.awsrequest import AWSResponse
from botocore.validate import ParamValidator

from engine.core.aws.clients import Client

__all__ = ["Refused", "client_of", "clients_of"]

_SESSION = botocore.session.get_session()


class Refused(Exception):
    """What a service answers instead, with what else it says."""

    def __init__(self, code: str, **more: object) -> None:
        super().__init__(code)
        self.code = code
        self.more = more


def client_of(service: str, answers: object) -> Client:
    """A client of ``service`` whose operations are the methods of ``answers``.

    ``answers.calls``, where there is one, counts them.
    """
    client = _SESSION.create_client(
        service,
        region_name="us-east-1",
        # With credentials of its own it asks nobody for some.
        aws_access_key_id="none",
        aws_secret_access_key="none",
    )
    asked: dict[str, Any] = {}

    def note(params: dict[str, Any], **_: object) -> None:
        asked.clear()
        asked.update(params)

    def answer(model: Any, **_: object) -> tuple[AWSResponse, dict[str, Any]]:
        calls = getattr(answers, "calls", None)
        if isinstance(calls, Counter):
            calls[model.name] += 1
        try:
            told = getattr(answers, model.name)(**asked)
        except Refused as refused:
            error = {"Error": {"Code": refused.code, "Message": "no"}, **refused.more}
            return AWSResponse(None, 400, {}, None), error
        if model.output_shape is not None:
            # Not botocore's own error: who is tested would take it for the service's.
            problems = ParamValidator().validate(told, model.output_shape).generate_report()
            assert not problems, f"{service} answers {model.name} otherwise: {problems}"
        return AWSResponse(None, 200, {}, None), told

    client.meta.events.register_first("before-parameter-build.*.*", note)
    client.meta.events.register_first("before-call.*.*", answer)
    return client


def clients_of(**answers: object) -> Callable[[str], Client]:
    """What makes clients, by the service's name."""
    return lambda service: client_of(service, answers[service])
