# visitor: curl -sf -m 3 http://10.79.0.10/ >/dev/null
# The exercise also starts with nginx stopped. Here nginx runs, so that the requests reach its logs.
SITE=/etc/nginx/sites-available/status
case $1 in
build)
  put /srv/status/wsgi.py <<'EOF'
PAGE = b"<h1>Service status</h1>\n"


def application(request, respond):
    headers = {"Content-Type": "text/html", "Content-Length": str(len(PAGE))}
    respond("200 OK", list(headers.items()))
    yield PAGE
EOF
  unit gunicorn 'Status page' www-data '/usr/bin/gunicorn --chdir /srv/status --access-logfile - wsgi'
  sed -i -e '/^After=/a Requires=gunicorn.socket' -e '/^User=/i Type=notify' /etc/systemd/system/gunicorn.service
  put /etc/systemd/system/gunicorn.socket <<'EOF'
[Unit]
Description=Status page socket

[Socket]
ListenStream=/run/gunicorn.sock
SocketUser=www-data
SocketMode=0660
EOF
  proxy status unix:/run/gunicorn.sock
  launch gunicorn nginx
  visit http://status.test/
  ;;
works) serves 'Service status' http://status.test/ ;;
break)
  sed -i 's/gunicorn\.sock;/gunicorn.socket;/' $SITE
  sed -i 's/str(len(PAGE))/"0"/' /srv/status/wsgi.py
  systemctl restart gunicorn.service nginx
  visit http://status.test/
  ;;
repair)
  sed -i 's/gunicorn\.socket;/gunicorn.sock;/' $SITE
  sed -i 's/"0"/str(len(PAGE))/' /srv/status/wsgi.py
  systemctl restart gunicorn.service nginx
  ;;
esac
