case $1 in
build)
  application media 'Media upload service' 127.0.0.1:8000 <<'EOF'
from pathlib import Path
from uuid import uuid4

STORE = Path("/srv/uploads")


def handle(path):
    if path != "/uploads/new":
        return {"files": len(list(STORE.iterdir()))}
    name = uuid4().hex
    (STORE / f"{name}.json").write_text(json.dumps({"state": "open"}))
    return {"upload": name}
EOF
  volume /srv/uploads media size=64m
  proxy media 127.0.0.1:8000
  launch media nginx
  listening 8000
  visit -X POST http://media.test/uploads/new
  ;;
works) serves '"upload"' -X POST http://media.test/uploads/new ;;
break)
  mount -o remount,ro /srv/uploads
  visit -X POST http://media.test/uploads/new
  ;;
repair) mount -o remount,rw /srv/uploads ;;
esac
