# PID 1 of the fleet: starts the partners on the bridge, and boots the server.
. "$HERE/../common/build_network.sh"
for partner in 10 11 12 13 14 25; do ip address add 203.0.113.$partner/24 dev lan; done
: >"$OUT/jobs.log"
PYTHONPATH=$MOUNTS/image/upper/usr/lib/python3/dist-packages /usr/bin/python3 "$HERE/files/partners.py" "$OUT/jobs.log" &
add_host server 203.0.113.1 25G
power_on server
retry 30 curl -sf --noproxy '*' http://127.0.0.1/control/set/open
for kind in invoice label pick stock; do retry 120 grep -q "finished.*$kind" "$OUT/jobs.log"; done
keep_running
