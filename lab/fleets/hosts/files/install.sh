# First half of the build: the packages of the one image that all hosts share. role.sh configures each host at its first boot.
apt-get update -q
apt-get install -qy --no-upgrade --no-install-recommends -o Dpkg::Options::=--force-unsafe-io \
  haproxy postgresql pgbouncer redis-server gunicorn python3-psycopg2 python3-redis \
  dbus systemd-sysv curl procps nftables iproute2 sudo
useradd --system --home-dir /srv/shop --shell /usr/sbin/nologin shop
