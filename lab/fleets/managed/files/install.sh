# First half of the build: the packages of the one image that all hosts share.
apt-get update -q
# Debian's modules need Debian's Node.js, and the host may have another one.
NODE=$(apt-cache madison nodejs | awk '$3 ~ /dfsg/ { print $3; exit }')
apt-get install -qy --allow-downgrades --no-install-recommends -o Dpkg::Options::=--force-overwrite "nodejs=$NODE"
apt-get install -qy --no-upgrade --no-install-recommends -o Dpkg::Options::=--force-unsafe-io \
  caddy gunicorn python3-{flask,sqlalchemy,psycopg2,redis,requests} node-express node-pg \
  postgresql redis-server dnsmasq-base ca-certificates openssl dbus systemd-sysv curl procps nftables iptables iproute2 sudo
useradd --system --home-dir /srv --shell /usr/sbin/nologin app
