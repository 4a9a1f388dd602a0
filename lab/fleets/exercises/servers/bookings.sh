# As in the exercise, the application does not log why it rejects a request.
case $1 in
build)
  application bookings 'Bookings API' 127.0.0.1:9007 <<'EOF'
from pathlib import Path

STATE = Path("/var/lib/bookings")


def handle(path):
    if path == "/health":
        return {"status": "up"}
    if (STATE / "maintenance.lock").exists():
        return HTTPStatus.SERVICE_UNAVAILABLE
    return json.loads((STATE / "rooms.json").read_text())
EOF
  echo '{"rooms": [101, 102, 204]}' | put /var/lib/bookings/rooms.json
  chown -R bookings: /var/lib/bookings
  proxy bookings 127.0.0.1:9007
  launch bookings nginx
  listening 9007
  visit http://bookings.test/v1/rooms
  ;;
works) serves rooms http://bookings.test/v1/rooms ;;
break)
  touch /var/lib/bookings/maintenance.lock
  visit http://bookings.test/v1/rooms
  ;;
repair) rm /var/lib/bookings/maintenance.lock ;;
esac
