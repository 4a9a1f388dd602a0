import json
import os
from contextlib import contextmanager
from urllib.request import urlopen


def call(partner, path, data=None):
    body = None if data is None else json.dumps(data).encode()
    with urlopen(os.environ[f"{partner.upper()}_URL"] + path, body) as response:
        return json.load(response)


@contextmanager
def handling(event):
    """Yield the event's order. After an error, ask the marketplace to send the event again."""
    try:
        order = call("marketplace", f"/orders/{event}")
        order["total"] = sum(line["price"] for line in order["lines"])
        yield order
    except Exception:
        call("marketplace", f"/retry/{event}", {})
        raise
