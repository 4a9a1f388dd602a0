# Second half of the build, without a network: two empty clusters, and no enabled unit.
pg_lsclusters -h | while read -r version name _; do pg_dropcluster "$version" "$name"; done
for cluster in first second; do pg_createcluster 15 $cluster >/dev/null; done
cd /etc/systemd/system
find . -path '*.wants/*' -delete
for unit in systemd-tmpfiles-{setup,setup-dev,clean}.service systemd-tmpfiles-clean.timer \
  systemd-{udevd,udev-trigger,remount-fs,logind,sysctl,binfmt,modules-load,random-seed,timesyncd,pstore}.service \
  proc-sys-fs-binfmt_misc.automount {getty@tty1,console-getty,getty-static}.service; do
  ln -sf /dev/null "$unit"
done
