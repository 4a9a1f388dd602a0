# First half of the build: the packages of the one image that all servers share.
apt-get update -q
apt-get install -qy --no-upgrade --no-install-recommends -o Dpkg::Options::=--force-unsafe-io \
  ca-certificates openssl dbus systemd-sysv curl procps iptables iproute2 sudo util-linux \
  nginx apache2 php-fpm gunicorn postgresql mariadb-server redis-server dnsmasq cron openssh-server openssh-client tmux \
  python3 python3-psycopg2 python3-pymysql python3-redis
