# prepare.sh HOST: gives a host its role at its first boot, before systemd starts.
echo "127.0.0.1 localhost $1" >/etc/hosts
# unit NAME LINE...: enable a service.
unit() {
  { echo '[Service]'; printf '%s\n' "${@:2}" Restart=on-failure TimeoutStopSec=5 '[Install]' WantedBy=multi-user.target; } >"/etc/systemd/system/$1.service"
  systemctl enable -q "$1"
}

case $1 in
web)
  echo 'nameserver 10.78.0.53' >/etc/resolv.conf
  tee /usr/local/share/ca-certificates/public-ca.crt </etc/tls/public-ca.crt >>/etc/ssl/certs/ca-certificates.crt
  install -o caddy -m 600 /etc/tls/site.{crt,key} /etc/caddy/
  install -m 644 /etc/tls/database-ca.crt /etc/ssl/database-ca.crt
  rm -r /etc/tls
  for site in www:8000 api:3000; do
    printf '%s.example.test {\n\ttls /etc/caddy/site.crt /etc/caddy/site.key\n\treverse_proxy 127.0.0.1:%s\n}\n' "${site%:*}" "${site#*:}"
  done >/etc/caddy/Caddyfile
  systemctl enable -q caddy

  install -D -m 644 "$HERE/files/tickets.py" /srv/tickets/releases/v1.0.0/tickets.py
  install -D -m 644 "$HERE/files/api.js" /srv/api/releases/v1.0.0/api.js
  for app in tickets api; do ln -s releases/v1.0.0 /srv/$app/current; done
  DATABASE='DATABASE_URL=postgresql://app:example-password@db.provider.test:5432/tickets?sslmode=verify-full&sslrootcert=/etc/ssl/database-ca.crt'
  install -m 600 /dev/stdin /etc/tickets.env <<END
$DATABASE
REDIS_URL=redis://:example-cache-password@cache.provider.test:6379/0
PAYMENTS_URL=https://api.payments.test/v1/charges
PAYMENTS_KEY=example-payments-key
END
  install -m 600 /dev/stdin /etc/api.env <<<"$DATABASE"
  unit tickets User=app EnvironmentFile=/etc/tickets.env WorkingDirectory=/srv/tickets/current \
    'ExecStart=/usr/bin/gunicorn --workers 3 --bind 127.0.0.1:8000 tickets:app'
  unit api User=app EnvironmentFile=/etc/api.env WorkingDirectory=/srv/api/current 'ExecStart=/usr/bin/node api.js' ;;
provider)
  printf '10.78.0.%s\n' '10 www.example.test api.example.test' '20 db.provider.test' '30 cache.provider.test' '40 api.payments.test' >/etc/zone
  unit dns 'ExecStart=/usr/sbin/dnsmasq -k -C /dev/null --no-resolv --no-hosts --addn-hosts=/etc/zone --local=/test/ --bind-interfaces --listen-address=10.78.0.53'
  for part in crt key; do cp /etc/tls/payments.$part /etc/tls/served.$part; done
  unit payments "ExecStart=/usr/bin/python3 -B $HERE/files/payments.py"
  printf 'bind 10.78.0.30\nrequirepass example-cache-password\nmaxmemory 8mb\nmaxmemory-policy noeviction\nsave ""\n' >>/etc/redis/redis.conf
  install -o postgres -m 600 /etc/tls/database.{crt,key} /etc/postgresql/
  for cluster in first:20 second:21; do
    name=${cluster%:*}
    mkdir -p "/var/lib/postgresql/$name-socket" && chown postgres "/var/lib/postgresql/$name-socket"
    cat >"/etc/postgresql/15/$name/conf.d/provider.conf" <<END
listen_addresses = '10.78.0.${cluster#*:}'
unix_socket_directories = '/var/lib/postgresql/$name-socket'
shared_buffers = 16MB
max_connections = 30
ssl = on
ssl_cert_file = '/etc/postgresql/database.crt'
ssl_key_file = '/etc/postgresql/database.key'
END
    sed -i 's/^port = [0-9]*/port = 5432/' "/etc/postgresql/15/$name/postgresql.conf"
    echo 'hostssl tickets all 10.78.0.0/24 scram-sha-256' >>"/etc/postgresql/15/$name/pg_hba.conf"
    pg_ctlcluster --skip-systemctl-redirect 15 "$name" start
    runuser -u postgres -- psql -q -h "/var/lib/postgresql/$name-socket" -p 5432 <<END
create role app login password 'example-password';
create role reports login password 'example-password';
create database tickets owner app;
\c tickets
set role app;
create table events as select n as id, 'Concert ' || n as name, n * 10 as price from generate_series(1, 200) n;
create table bookings (id bigserial primary key, event int, at timestamptz default now());
END
    pg_ctlcluster --skip-systemctl-redirect 15 "$name" stop
  done
  systemctl enable -q postgresql redis-server ;;
esac
