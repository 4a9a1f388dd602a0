# First half of the build: everything that is downloaded.
rm -f /usr/local/bin/docker /etc/cron.d/* /etc/cron.daily/*   # Only the image loses these files of the host.
apt-get update -q
command -v npm || apt-get install -qy --no-install-recommends nodejs npm
debconf-set-selections <<'ANSWERS'
roundcube-core roundcube/dbconfig-install boolean false
roundcube-core roundcube/reconfigure-webserver multiselect
postfix postfix/main_mailer_type select Local only
postfix postfix/mailname string example.test
ANSWERS
# common/boot_host.sh needs the user that postgresql-common creates.
apt-get install -qy --no-upgrade --no-install-recommends -o Dpkg::Options::=--force-unsafe-io \
  nginx apache2 php-fpm roundcube-core roundcube-mysql mariadb-server postfix dovecot-imapd dovecot-lmtpd \
  radicale uwsgi uwsgi-plugin-python3 postgresql-common logrotate cron dbus systemd-sysv curl procps iproute2
npm install --global --prefix /usr/local --no-audit --no-fund node-red@4.0
