# PID 1 of the fleet: gives MariaDB a small volume, boots the server and creates a repository.
. "$HERE/../common/build_network.sh"
add_host server 203.0.113.1
add_visitors server 198.51.100.0/24
DATA=$MOUNTS/server/root/var/lib/mysql
mkfs.ext4 -q -m 0 -d "$DATA" "$MOUNTS/mysql.img" 600M
mount -o loop "$MOUNTS/mysql.img" "$DATA"
rmdir "$DATA/lost+found"
power_on server
retry 90 on server curl -sf -m 20 -u alice:wonderland --json '{"name": "notes", "auto_init": true}' http://git.example.test/api/v1/user/repos
retry 90 on server curl -sfL -m 30 http://wiki.example.test/
keep_running
