# Second half of the build, without a network: the accounts, the database and the packaged units.
useradd --create-home nodered
useradd --create-home alice
chpasswd <<<alice:wonderland
install -d -o mysql /run/mysqld
mariadbd --user=mysql --skip-networking &
for _ in $(seq 120); do mariadb -e 'select 1' >/dev/null 2>&1 && break; sleep 0.5; done
mariadb -e "create database roundcube; grant all on roundcube.* to roundcube@localhost identified by 'webmail-password'"
mariadb roundcube </usr/share/dbconfig-common/data/roundcube/install/mysql
mariadb-admin shutdown
wait

cd /etc/systemd/system
find . -path '*.wants/*' -delete
systemctl enable -q nginx apache2 php8.2-fpm mariadb postfix dovecot cron logrotate.timer phpsessionclean.timer
for unit in systemd-tmpfiles-{setup,setup-dev,clean}.service systemd-tmpfiles-clean.timer \
  {systemd-udevd,systemd-udev-trigger,systemd-remount-fs,systemd-logind,systemd-sysctl,systemd-binfmt,systemd-modules-load,getty@tty1,console-getty}.service; do
  ln -sf /dev/null "$unit"
done
