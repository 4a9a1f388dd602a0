"""A test service that runs as an ECS task and reports its errors to CloudWatch every second.

Usage: ``python -m lab.aws_emulator.watched_service SERVICE``. The service is healthy until it
receives SIGUSR1, and then reports errors until it is restarted. After SIGUSR2, it also logs that
it has run out of open files, which is a reason for a restart.
"""

import signal
import sys
import time

import boto3

is_unhealthy = False
logs_cause = False


def _start_failing(number: int, _frame: object) -> None:
    global is_unhealthy, logs_cause
    is_unhealthy, logs_cause = True, number == signal.SIGUSR2


def main(service: str) -> None:
    """Report the error metric until the process is stopped."""
    signal.signal(signal.SIGUSR1, _start_failing)
    signal.signal(signal.SIGUSR2, _start_failing)
    cloudwatch = boto3.client("cloudwatch")
    while True:
        if logs_cause:
            sys.stderr.write('{"level": "error", "message": "accept: Too many open files"}\n' * 3)
        datum = {
            "MetricName": "Errors",
            "Dimensions": [{"Name": "ServiceName", "Value": service}],
            "Value": float(is_unhealthy),
            "StorageResolution": 1,
        }
        cloudwatch.put_metric_data(Namespace="Shop", MetricData=[datum])
        time.sleep(1)


if __name__ == "__main__":
    main(sys.argv[1])
