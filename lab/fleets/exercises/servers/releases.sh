log_in() { ssh -n -o BatchMode=yes -o ConnectTimeout=3 deploy@releases.test ls /srv/releases >/dev/null; }
case $1 in
build)
  host releases.test
  useradd --create-home --shell /bin/bash --password '*' deploy
  install -d -o deploy -g deploy /srv/releases
  install -d -m 700 ~/.ssh
  ssh-keygen -q -t ed25519 -N '' -C ci@build.test -f ~/.ssh/id_ed25519
  echo "releases.test $(cat /etc/ssh/ssh_host_ed25519_key.pub)" >~/.ssh/known_hosts
  install -d -o deploy -g deploy -m 700 ~deploy/.ssh
  install -o deploy -g deploy -m 600 ~/.ssh/id_ed25519.pub ~deploy/.ssh/authorized_keys
  launch ssh
  log_in
  ;;
works) log_in ;;
break)
  chmod 777 ~deploy/.ssh
  chmod 644 ~deploy/.ssh/authorized_keys
  for _ in 1 2 3; do log_in 2>/dev/null || true; done
  ;;
repair)
  chmod 700 ~deploy/.ssh
  chmod 600 ~deploy/.ssh/authorized_keys
  ;;
esac
