"""A service that weighs, prices and records parcels. It logs in Python's ``logging`` format."""

import http.server
import logging
import os
import socket
import sqlite3
import sys
import time
import urllib.request
from pathlib import Path

RATES, SCALE = os.environ["RATES_URL"], int(os.environ["SCALE_PORT"])
RELEASE = "release-2" if Path("release-2").exists() else "release-1"
logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(name)s: %(message)s")
log = logging.getLogger("counter")
kept = []


def take_in():
    with socket.create_connection(("127.0.0.1", SCALE), 2) as scale:
        grams = int(scale.recv(16))
    with urllib.request.urlopen(f"{RATES}/price?grams={grams}", timeout=2) as answer:
        cents = int(answer.read())
    if kept or Path("leak").exists():
        Path("leak").unlink(missing_ok=True)
        kept.append(bytearray(30_000_000))
    with Path("receipts.txt").open("a") as receipts:
        print(grams, cents, file=receipts)
    with sqlite3.connect("book.sqlite", timeout=0.3) as book:
        book.execute("insert into parcel values (?, ?)", (grams, cents))


class Counter(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        code = 200 if self.path in ("/parcel", "/health") else 404
        if RELEASE == "release-2":
            log.error("no column named tariff in table parcel")
            code = 500
        elif self.path == "/parcel":
            try:
                take_in()
            except Exception:
                log.exception("parcel not taken in")
                code = 500
        self.send_response(code)
        self.end_headers()


if Path("slow-start").exists():
    Path("slow-start").unlink()
    time.sleep(12)  # Like a service that loads its tables at startup.
with sqlite3.connect("book.sqlite") as book:
    book.execute("create table if not exists parcel (grams int, cents int)")
log.info("%s listens", RELEASE)
http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Counter).serve_forever()
