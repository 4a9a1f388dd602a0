"""The commands and permissions of RabbitMQ in the checks that several stores share. No I/O."""

from collections.abc import Mapping
from typing import ClassVar

from engine.observe.checks.datastores.advice import StoreAdvice, StoreReading


class RabbitmqAdvice(StoreAdvice):
    """RabbitMQ shares only the checks of queues."""

    permissions: ClassVar[Mapping[StoreReading, tuple[str, ...]]] = {
        StoreReading.QUEUES: ("a RabbitMQ user with the monitoring tag",)
    }


ADVICE = RabbitmqAdvice()
