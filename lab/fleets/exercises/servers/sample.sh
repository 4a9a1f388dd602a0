# visitor: curl -sf -m 3 http://10.79.0.10/ >/dev/null
case $1 in
build) systemctl enable --now nginx; retry 10 curl -sf http://localhost/ ;;
works) curl -sf -m 3 http://localhost/ >/dev/null ;;
break) systemctl stop nginx ;;
repair) systemctl start nginx ;;
esac
