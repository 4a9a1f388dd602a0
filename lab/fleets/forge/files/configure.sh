# Second half of the build, without a network: the applications' own installers and the packaged units.
cd /

# MediaWiki
install -d -o mysql /run/mysqld
mariadbd --user=mysql --skip-networking &
for _ in $(seq 120); do mariadb -e 'select 1' >/dev/null 2>&1 && break; sleep 0.5; done
mariadb -e "create database my_wiki; grant all on my_wiki.* to wikiuser@localhost identified by 'made-up-wiki'"
php /var/lib/mediawiki/maintenance/install.php --confpath /etc/mediawiki --dbname my_wiki --dbuser wikiuser --dbpass made-up-wiki \
  --server http://wiki.example.test --scriptpath '' --pass made-up-wonderland Handbook Alice
mariadb-admin shutdown
wait

# Gitea
adduser --system --shell /bin/bash --group --disabled-password --home /srv/git git
install -d -o git -g git -m 750 /var/lib/gitea/{,custom,data,log}
install -d -g git -m 750 /etc/gitea
cat >/etc/gitea/app.ini <<CONF
RUN_USER = git
WORK_PATH = /var/lib/gitea

[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = 3000
ROOT_URL = http://git.example.test/
OFFLINE_MODE = true

[database]
DB_TYPE = postgres
HOST = 127.0.0.1:5432
NAME = giteadb
USER = gitea
PASSWD = made-up-gitea

[session]
PROVIDER = file

[log]
MODE = console
LEVEL = info

[security]
INSTALL_LOCK = true
INTERNAL_TOKEN = $(gitea generate secret INTERNAL_TOKEN)

[oauth2]
JWT_SECRET = $(gitea generate secret JWT_SECRET)

[cron.update_checker]
ENABLED = false
CONF
chgrp git /etc/gitea/app.ini
chmod 640 /etc/gitea/app.ini
pg_dropcluster 15 main || true
pg_createcluster --port 5432 --start 15 main
runuser -u postgres -- psql -c "create role gitea login password 'made-up-gitea'" -c 'create database giteadb owner gitea'
runuser -u git -- gitea -c /etc/gitea/app.ini migrate
runuser -u git -- gitea -c /etc/gitea/app.ini admin user create --admin --username alice --password wonderland --email alice@example.test
pg_ctlcluster 15 main stop

cd /etc/systemd/system
find . -path '*.wants/*' -delete
systemctl enable -q nginx apache2 varnish redis-server mariadb postgresql cron logrotate.timer phpsessionclean.timer
for unit in systemd-tmpfiles-{setup,setup-dev,clean}.service systemd-tmpfiles-clean.timer \
  {systemd-udevd,systemd-udev-trigger,systemd-remount-fs,systemd-logind,systemd-sysctl,systemd-binfmt,systemd-modules-load,getty@tty1,console-getty}.service; do
  ln -sf /dev/null "$unit"
done
