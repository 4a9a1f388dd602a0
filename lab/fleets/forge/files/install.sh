# First half of the build: everything that is downloaded.
command -v micromamba || { echo "micromamba is missing, and Gitea comes from conda-forge. Install it in /usr/local/bin." >&2; exit 1; }
rm -f /usr/local/bin/docker /etc/cron.d/* /etc/cron.daily/*   # Only the image loses these files of the host.
apt-get update -q
apt-get install -qy --no-upgrade --no-install-recommends -o Dpkg::Options::=--force-unsafe-io \
  nginx varnish apache2 libapache2-mod-php mediawiki php-mysql php-apcu php-intl php-redis redis-server mariadb-server postgresql git \
  logrotate cron dbus systemd-sysv curl procps iproute2 tmux
micromamba create -qy --no-deps -r /tmp/mamba -p /tmp/gitea -c conda-forge gitea=1.25.5
install /tmp/gitea/bin/gitea /usr/local/bin/
