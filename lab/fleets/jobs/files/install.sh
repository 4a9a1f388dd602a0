# First half of the build: everything that is downloaded.
rm -f /usr/local/bin/docker /etc/cron.d/* /etc/cron.daily/*   # Only the image loses these files of the host.
apt-get update -q
debconf-set-selections <<END
postfix postfix/main_mailer_type select Satellite system
postfix postfix/mailname string office.example.test
postfix postfix/relayhost string [smtp.example.test]:587
END
apt-get install -qy --no-upgrade --no-install-recommends -o Dpkg::Options::=--force-unsafe-io \
  rabbitmq-server redis-server postfix sqlite3 python3-venv python3-aiosmtpd \
  sudo git logrotate cron dbus systemd-sysv curl procps iproute2
/usr/bin/python3 -m venv /srv/office/venv
/srv/office/venv/bin/pip install -q 'celery[redis]==5.5.3' rq==2.4.1 pika==1.3.2
