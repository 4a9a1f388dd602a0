#!/usr/bin/env bash
# full_tools.sh PREFIX [PACKAGE...]: install the programs of the full test tier, so that no test is skipped for lack of one.
# Debian's packages go into the system, and their services are neither started nor enabled. The others go into PREFIX.
set -euo pipefail
prefix=$1
shift
fail() { echo "make test-full: $*" >&2; exit 1; }
[ "$(id -u)" = 0 ] || fail "the tests create namespaces and need root. Run it with sudo."

# Prints the package of each PROGRAM[=PACKAGE] that is not installed.
missing() { for it in "$@"; do command -v "${it%=*}" >/dev/null || echo "${it#*=}"; done; }

debian=$(missing dockerd=docker.io containerd runc systemctl=systemd pkcheck=polkitd ip=iproute2 iptables nft=nftables \
  mariadbd=mariadb-server rabbitmq-server pgbouncer nginx=nginx-light apache2=apache2-bin caddy haproxy victoria-metrics chromium \
  git git-lfs sqlite3 setfacl=acl logrotate mkfs.btrfs=btrfs-progs node=nodejs npm jcmd=default-jdk-headless "$@")
if [ -n "$debian" ]; then
  command -v apt-get >/dev/null || fail "install these packages first:" $debian
  echo "installing" $debian
  if [ ! -e /usr/sbin/policy-rc.d ]; then
    trap 'rm /usr/sbin/policy-rc.d' EXIT
    printf '#!/bin/sh\nexit 101\n' | install -m 755 /dev/stdin /usr/sbin/policy-rc.d
  fi
  enabled() { find /etc/systemd/system -path '*.wants/*' 2>/dev/null | sort || true; }
  before=$(enabled)
  apt-get update -qq
  DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $debian >/dev/null
  comm -13 <(echo "$before") <(enabled) | xargs -r rm
fi

# Debian 12 has no Helm, API server or Compose 2.
conda=$(missing kubectl=kubernetes-client kube-apiserver=kubernetes-server etcd traefik)
[[ $(helm version --short 2>/dev/null) == v4* ]] || conda+=" kubernetes-helm=4"
docker compose version >/dev/null 2>&1 || conda+=" docker-compose"
if [ -n "$conda" ]; then
  installer=$(command -v micromamba || command -v conda) || fail "install micromamba, or these programs:" $conda
  echo "installing" $conda "from conda-forge"
  # Unlike "create", this also works if npm has already put files into the prefix.
  mkdir -p "$prefix/conda-meta" && touch "$prefix/conda-meta/history"
  "$installer" install --quiet --yes --prefix "$prefix" --override-channels --channel conda-forge $conda >/dev/null
  docker compose version >/dev/null 2>&1 || install -D -t /usr/local/lib/docker/cli-plugins "$prefix/bin/docker-compose"
fi

# These are only unpacked, because their packages would make this machine deliver mail and run jobs.
for name in postfix cron; do
  if [ ! -d "$prefix/$name" ] && command -v apt-get >/dev/null; then
    echo "unpacking $name"
    mkdir -p "$prefix"
    (cd "$prefix" && apt-get download -qq $name && dpkg -x ${name}_*.deb $name && rm ${name}_*.deb)
  fi
done

pm2_version=7.0.4
if ! grep -qs "\"version\": \"$pm2_version\"" "$prefix/lib/node_modules/pm2/package.json"; then
  echo "installing pm2 $pm2_version from npm"
  npm install --global --prefix "$prefix" --ignore-scripts --no-audit --no-fund --loglevel=error "pm2@$pm2_version" >/dev/null
fi
