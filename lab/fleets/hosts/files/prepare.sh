# prepare.sh HOST: gives a host its role at its first boot, before systemd starts.
cat >/etc/hosts <<END
127.0.0.1 localhost
10.77.0.10 lb www.example.test
10.77.0.11 app1
10.77.0.12 app2
10.77.0.13 db
10.77.0.14 db2
10.77.0.50 rates.example.test
END
PG=/etc/postgresql/15/main
case $1 in db*)
  printf "listen_addresses = '*'\nport = 5432\nshared_buffers = 32MB\nwal_keep_size = 64MB\nmax_wal_size = 96MB\nssl = off\n" >$PG/conf.d/shop.conf
  printf 'host shop shop 10.77.0.0/24 scram-sha-256\nhost replication replicator 10.77.0.0/24 scram-sha-256\n' >>$PG/pg_hba.conf ;;
esac

case $1 in
lb)
  cat >>/etc/haproxy/haproxy.cfg <<END

frontend www
	bind :80
	option forwardfor
	default_backend shop

backend shop
	balance roundrobin
	option redispatch
	option httpchk GET /healthz
	timeout server 15s
	server app1 app1:8000 check
	server app2 app2:8000 check
END
  mkdir -p /etc/systemd/system/haproxy.service.d
  printf '[Service]\nRuntimeDirectory=haproxy\n' >/etc/systemd/system/haproxy.service.d/run.conf
  systemctl enable -q haproxy ;;
app*)
  install -D -m 644 "$HERE/files/shop.py" /srv/shop/releases/v1.0.0/shop.py
  ln -s releases/v1.0.0 /srv/shop/current
  cat >/etc/shop.env <<END
DATABASE_URL=postgresql://shop:example-password@db:6432/shop
REPLICA_URL=postgresql://shop:example-password@db2:5432/shop
REDIS_URL=redis://db:6379/0
RATES_URL=http://rates.example.test:8080/rates
END
  chmod 600 /etc/shop.env
  cat >/etc/systemd/system/shop.service <<END
[Unit]
Description=Shop
[Service]
User=shop
EnvironmentFile=/etc/shop.env
WorkingDirectory=/srv/shop/current
ExecStart=/usr/bin/gunicorn --workers 3 --bind 0.0.0.0:8000 --access-logfile - shop:application
Restart=on-failure
TimeoutStopSec=5
[Install]
WantedBy=multi-user.target
END
  systemctl enable -q shop ;;
db)
  pg_ctlcluster --skip-systemctl-redirect 15 main start
  runuser -u postgres -- psql -q <<END
create role shop login password 'example-password';
create role replicator login replication password 'example-password';
create database shop owner shop;
\c shop
set role shop;
create table products as select n as id, 'Product ' || n as name, n * 10 as price from generate_series(1, 200) n;
alter table products add primary key (id);
create table orders (id bigserial primary key, product int, note text, at timestamptz default now());
alter table orders alter note set storage external;
insert into orders (product) values (1);
END
  pg_ctlcluster --skip-systemctl-redirect 15 main stop
  cat >/etc/pgbouncer/pgbouncer.ini <<END
[databases]
shop = host=127.0.0.1 port=5432
[pgbouncer]
logfile = /var/log/postgresql/pgbouncer.log
pidfile = /var/run/postgresql/pgbouncer.pid
unix_socket_dir = /var/run/postgresql
listen_addr = *
listen_port = 6432
auth_type = scram-sha-256
auth_file = /etc/pgbouncer/userlist.txt
pool_mode = transaction
default_pool_size = 10
END
  echo '"shop" "example-password"' >/etc/pgbouncer/userlist.txt
  sed -i 's/^bind .*/bind 0.0.0.0/; s/^protected-mode yes/protected-mode no/' /etc/redis/redis.conf
  systemctl enable -q postgresql pgbouncer redis-server ;;
db2)
  rm -r /var/lib/postgresql/15/main
  runuser -u postgres -- pg_basebackup -R -c fast -D /var/lib/postgresql/15/main -d 'host=db user=replicator password=example-password'
  systemctl enable -q postgresql ;;
esac
