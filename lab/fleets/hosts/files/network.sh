# PID 1 of the fleet: starts the third party and boots the hosts.
. "$HERE/../common/build_network.sh"
ip address add 10.77.0.50/24 dev lan
ip address add 10.77.0.60/24 dev lan  # The receivers of notifications.
/usr/bin/python3 -B "$HERE/files/rates.py" "$MOUNTS/third-party-hangs" &

add_host lb 10.77.0.10
add_host app1 10.77.0.11
add_host app2 10.77.0.12
add_host db 10.77.0.13
add_host db2 10.77.0.14
add_visitors lb 198.51.100.0/24
# The databases and Incident Commander get small disks of their own, which a scenario can fill.
for host in db db2; do
  mount -t tmpfs -o size=300m,mode=755 data "$MOUNTS/$host/root/var/lib/postgresql"
  cp -a "$MOUNTS/image/upper/var/lib/postgresql/." "$MOUNTS/$host/root/var/lib/postgresql/"
done
mkdir -p "$MOUNTS/lb/root/root/.local/state"
mount -t tmpfs -o size=1500m,mode=755 state "$MOUNTS/lb/root/root/.local/state"

for host in db db2 app1 app2 lb; do power_on $host; done
retry 60 on lb curl -sf -m 3 http://www.example.test/checkout
keep_running
