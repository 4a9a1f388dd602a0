# First half of the build: everything that is downloaded.
apt-get update -q
apt-get install -qy --no-upgrade --no-install-recommends \
  nginx postgresql redis-server logrotate cron dbus systemd-sysv openssl curl python3-venv procps
# The package that the scenario "upgrade" installs.
install -d -o _apt /var/lib/upgrade
(cd /var/lib/upgrade && apt-get download -q postgresql-15)
useradd --system --create-home --home-dir /srv/website --shell /bin/bash website
chmod 755 /srv/website
/usr/bin/python3 -m venv /srv/website/venv
/srv/website/venv/bin/pip install -q wagtail gunicorn 'celery[redis]' packaging 'psycopg[binary]' requests
