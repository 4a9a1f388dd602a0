"""An offline AWS service: a real botocore client whose calls are answered by a Python object.

Requests and responses are both validated against the service model. A missing required parameter or
an unknown one fails here as it would on AWS.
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
    """An error response from the service, with any additional fields."""

    def __init__(self, code: str, **more: object) -> None:
        super().__init__(code)
        self.code = code
        self.more = more


def client_of(service: str, answers: object) -> Client:
    """Return a client for ``service`` whose operations are the methods of ``answers``.

    Calls are counted in ``answers.calls`` if that attribute exists.
    """
    client = _SESSION.create_client(
        service,
        region_name="us-east-1",
        # Explicit credentials stop the client from looking them up.
        aws_access_key_id="none",
        aws_secret_access_key="none",
    )
    parameters: dict[str, Any] = {}

    def note(params: dict[str, Any], **_: object) -> None:
        parameters.clear()
        parameters.update(params)

    def answer(model: Any, **_: object) -> tuple[AWSResponse, dict[str, Any]]:
        calls = getattr(answers, "calls", None)
        if isinstance(calls, Counter):
            calls[model.name] += 1
        try:
            response = getattr(answers, model.name)(**parameters)
        except Refused as refused:
            error = {"Error": {"Code": refused.code, "Message": "no"}, **refused.more}
            return AWSResponse(None, 400, {}, None), error
        if model.output_shape is not None:
            # Do not raise botocore's own error: the code under test would mistake it for a service
            # error.
            problems = ParamValidator().validate(response, model.output_shape).generate_report()
            assert not problems, f"{service} answers {model.name} otherwise: {problems}"
        return AWSResponse(None, 200, {}, None), response

    client.meta.events.register_first("before-parameter-build.*.*", note)
    client.meta.events.register_first("before-call.*.*", answer)
    return client


def clients_of(**answers: object) -> Callable[[str], Client]:
    """Return a factory that creates clients by service name."""
    return lambda service: client_of(service, answers[service])
