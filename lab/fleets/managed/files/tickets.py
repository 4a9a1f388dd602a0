"""A ticket shop. Its front page needs no dependency, and its payment calls have no timeout."""

import os

import redis
import requests
from flask import Flask
from sqlalchemy import create_engine, text

app = Flask(__name__)
database = create_engine(os.environ["DATABASE_URL"], pool_size=1, pool_pre_ping=True)
cache = redis.Redis.from_url(os.environ["REDIS_URL"])


@app.get("/")
def home() -> str:
    """Show the front page."""
    return "<html><title>Tickets</title><body>Concerts in your town</body></html>"


@app.get("/events/<int:number>")
def event(number: int) -> str:
    """Show one event."""
    with database.connect() as connection:
        query = text("select name, price from events where id = :id")
        row = connection.execute(query, {"id": number}).one()
    return f"<html><title>{row.name}</title><body>{row.price} EUR</body></html>"


@app.get("/hold/<int:number>")
def hold(number: int) -> str:
    """Hold a seat for ten minutes."""
    cache.set(f"hold:{number}", "1", ex=600)
    return "Seat held"


@app.get("/book/<int:number>")
def book(number: int) -> str | tuple[str, int]:
    """Charge the visitor, and store the booking."""
    headers = {"Authorization": f"Bearer {os.environ['PAYMENTS_KEY']}"}
    response = requests.post(os.environ["PAYMENTS_URL"], headers=headers, json={"event": number})  # noqa: S113
    if response.status_code == requests.codes.payment_required:
        app.logger.warning("The card for event %d was declined", number)
        return "Your card was declined", 402
    response.raise_for_status()
    with database.begin() as connection:
        connection.execute(text("insert into bookings (event) values (:id)"), {"id": number})
    return "Booked"
