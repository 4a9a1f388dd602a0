# PID 1 of the fleet: boots the server and starts the bots.
. "$HERE/../common/build_network.sh"
ip address add 203.0.113.254/24 dev lan
add_host server 203.0.113.1 25G
add_visitors server 198.51.100.0/24
power_on server
retry 60 on server docker info
on server sh -ec 'tar -C /srv/photos -c . | docker import - photos:1
  docker run -d --init --name photos --restart unless-stopped -p 127.0.0.1:8080:80 photos:1 /bin/busybox httpd -f -v -h /www'
for site in agency wiki booking invoices photos; do retry 60 on server curl -sf -m 5 "http://$site.example.test/"; done
nsenter --net="$MOUNTS/server/net" bash "$HERE/files/bots.sh" run &
keep_running
