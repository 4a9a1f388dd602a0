# prepare.sh HOST: runs at the server's first boot, before systemd starts.
echo "127.0.0.1 localhost $1" >/etc/hosts
