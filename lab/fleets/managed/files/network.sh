# PID 1 of the fleet: issues the certificates and boots the hosts.
. "$HERE/../common/build_network.sh"
ip address add 10.78.0.60/24 dev lan  # The receivers of notifications.
add_host web 10.78.0.10
add_host provider 10.78.0.53
for last in 20 21 30 40 41; do nsenter --net="$MOUNTS/provider/net" ip address add 10.78.0.$last/24 dev eth0; done
add_visitors web 198.51.100.0/24

mkdir "$MOUNTS/tls"
cd "$MOUNTS/tls"
KEY=(-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes)
for authority in public database new-database; do
  openssl req -x509 "${KEY[@]}" -days 900 -subj "/CN=$authority CA" -keyout $authority-ca.key -out $authority-ca.crt
done
# issue FILE AUTHORITY DAYS NAME
issue() {
  openssl req "${KEY[@]}" -subj "/CN=$4" -keyout "$1.key" |
    openssl x509 -req -CA "$2-ca.crt" -CAkey "$2-ca.key" -days "$3" -extfile <(echo "subjectAltName=DNS:$4") -out "$1.crt"
}
issue site public 80 '*.example.test'
issue payments public 80 api.payments.test
issue payments-renewed public 90 api.payments.test
issue payments-expired public -1 api.payments.test
issue database database 800 db.provider.test
issue database-rotated new-database 800 db.provider.test
cd /
for host in web provider; do cp -r "$MOUNTS/tls" "$MOUNTS/$host/root/etc/tls"; done

# The visitors run outside the hosts, in this mount namespace.
echo '127.0.0.1 localhost
10.78.0.10 www.example.test api.example.test' >"$MOUNTS/hosts"
mount --bind "$MOUNTS/hosts" /etc/hosts
mount --bind "$MOUNTS/tls" /usr/local/share/ca-certificates

for host in provider web; do power_on $host; done
for url in www.example.test/book/1 api.example.test/v1/events/1; do retry 60 on web curl -sf -m 3 "https://$url"; done
keep_running
