# PID 1 of the fleet: starts the third party's API on the bridge, boots the server and creates a calendar.
. "$HERE/../common/build_network.sh"
ip address add 203.0.113.50/24 dev lan
add_host server 203.0.113.1
add_visitors server 198.51.100.0/24
/usr/bin/python3 "$HERE/files/weather.py" "$MOUNTS/api-hangs" &
power_on server
retry 60 on server curl -sf -m 5 -u alice:wonderland -X MKCALENDAR http://calendar.example.test/alice/work/
for page in mail.example.test/ flows.example.test/weather; do retry 60 on server curl -sf -m 5 "http://$page"; done
keep_running
