# Second half of the build, without a network: the account and the packaged units.
useradd --system --home-dir /srv/office --shell /bin/bash office

cd /etc/systemd/system
find . -path '*.wants/*' -delete
systemctl enable -q rabbitmq-server redis-server postfix cron logrotate.timer
for unit in systemd-tmpfiles-{setup,setup-dev,clean}.service systemd-tmpfiles-clean.timer \
  {systemd-udevd,systemd-udev-trigger,systemd-remount-fs,systemd-logind,systemd-sysctl,systemd-binfmt,systemd-modules-load,getty@tty1,console-getty}.service; do
  ln -sf /dev/null "$unit"
done
