# First half of the build: everything that is downloaded.
rm -f /usr/local/bin/docker /etc/cron.d/* /etc/cron.daily/*   # Only the image loses these files of the host.
apt-get update -q
command -v npm || apt-get install -qy --no-install-recommends nodejs npm
debconf-set-selections <<<'dokuwiki dokuwiki/system/configure-webserver multiselect'
apt-get install -qy --no-upgrade --no-install-recommends -o Dpkg::Options::=--force-unsafe-io \
  nginx php-fpm php-xml dokuwiki postgresql gunicorn python3-flask sqlite3 docker.io iptables busybox-static \
  sudo git logrotate cron dbus systemd-sysv curl procps iproute2
npm install --global --prefix /usr/local --no-audit --no-fund pm2
npm install --prefix /srv/booking --no-audit --no-fund pg
