# Second half of the build, without a network: the site, its certificates, its database and its units.
F=/run/files
mkdir -p /srv/website/releases/1 /var/log/website /var/backups/website; chown postgres /var/backups/website
cd /srv/website/releases/1; /srv/website/venv/bin/wagtail start website . >/dev/null
cp -r "$F/site/news" .; cp "$F/site/celery.py" website/; echo 'from .celery import app as celery_app  # noqa: F401' >website/__init__.py
cp "$F/site/local.py" website/settings/; echo 'STATIC_ROOT = "/srv/website/static"' >>website/settings/local.py
ln -sfn releases/1 /srv/website/current
P=$(openssl rand -hex 12)
printf 'DJANGO_SETTINGS_MODULE=website.settings.production\nSECRET_KEY=%s\nDATABASE_PASSWORD=%s\n' "$(openssl rand -hex 32)" "$P" >/etc/website.env
chmod 600 /etc/website.env
grep -q bank.example.test /etc/hosts || echo '127.0.0.1 www.example.test bank.example.test' >>/etc/hosts

# A private certificate authority, a valid certificate and an expired one.
mkdir -p /etc/ssl/website/ca; cd /etc/ssl/website; : >ca/index.txt; echo 01 >ca/serial
printf '[ca]\ndefault_ca=d\n[d]\ndir=/etc/ssl/website/ca\ndatabase=$dir/index.txt\nserial=$dir/serial\nnew_certs_dir=$dir\ndefault_md=sha256\npolicy=p\nunique_subject=no\nx509_extensions=x\n[p]\ncommonName=supplied\n[x]\nsubjectAltName=DNS:www.example.test\n' >ca/conf
openssl req -x509 -newkey rsa:2048 -nodes -days 3650 -subj '/CN=Test authority' -keyout ca/ca.key -out ca.crt 2>/dev/null
openssl req -newkey rsa:2048 -nodes -subj /CN=www.example.test -keyout website.key -out ca/csr 2>/dev/null
C="openssl ca -batch -notext -config ca/conf -cert ca.crt -keyfile ca/ca.key -in ca/csr"
$C -startdate 20200101000000Z -enddate 20451231000000Z -out good.crt 2>/dev/null
$C -startdate 20200101000000Z -enddate "$(date -u -d '-5 minutes' +%Y%m%d%H%M%SZ)" -out expired.crt 2>/dev/null
cp good.crt now.crt
cp "$F/nginx.conf" /etc/nginx/sites-available/website; ln -sf ../sites-available/website /etc/nginx/sites-enabled/; rm -f /etc/nginx/sites-enabled/default
cp "$F"/website*.service "$F/website-backup.timer" /etc/systemd/system/; cp "$F/logrotate.conf" /etc/logrotate.d/website

# A new database with 60 news pages.
pg_lsclusters -h | while read -r v c _; do pg_dropcluster --stop "$v" "$c" || true; done
pg_createcluster 15 main >/dev/null; pg_ctlcluster 15 main start; redis-server --port 6379 --daemonize yes --dir /tmp >/dev/null
su postgres -c "psql -qc \"create role website login password '$P'\" -c 'create database website owner website'"
set -a; . /etc/website.env; set +a; cd /srv/website/current; M="/srv/website/venv/bin/python manage.py"
$M makemigrations -v0 news; $M migrate -v0; $M collectstatic --noinput -v0; $M shell <"$F/site/seed.py" >/dev/null; $M update_index >/dev/null
chown -R website:website /srv/website /var/log/website
redis-cli shutdown nosave; pg_ctlcluster 15 main stop -m fast

# Enable the units of this server, and none of the host.
cd /etc/systemd/system; find . -path '*.wants/*' -delete
systemctl enable -q nginx postgresql redis-server cron website website-worker website-backup.timer logrotate.timer 2>/dev/null
ln -sf /dev/null systemd-tmpfiles-clean.timer
for u in systemd-tmpfiles-setup systemd-tmpfiles-setup-dev systemd-tmpfiles-clean systemd-udevd systemd-udev-trigger systemd-remount-fs systemd-logind getty@tty1 console-getty; do ln -sf /dev/null $u.service; done
rm -f /var/lib/postgresql/15/main/postmaster.pid
