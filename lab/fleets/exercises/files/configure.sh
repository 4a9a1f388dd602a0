# Second half of the build, without a network: no unit is enabled.
cd /etc/systemd/system
find . -path '*.wants/*' -delete
for unit in systemd-tmpfiles-{setup,setup-dev,clean}.service systemd-tmpfiles-clean.timer \
  systemd-{udevd,udev-trigger,remount-fs,logind,sysctl,binfmt,modules-load,random-seed,timesyncd,pstore}.service \
  proc-sys-fs-binfmt_misc.automount {getty@tty1,console-getty,getty-static}.service; do
  ln -sf /dev/null "$unit"
done
# Without logind, this module would log an error at every login.
sed -i '/pam_systemd/d' /etc/pam.d/common-session
