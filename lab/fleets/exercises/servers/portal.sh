# visitor: curl -sf -m 3 -H 'Host: portal.test' http://10.79.0.10/ >/dev/null
# The exercise also sets mode 000 on /var/log/nginx. That is left out, because root opens the logs regardless.
case $1 in
build)
  host portal.test
  page /var/www/portal/index.html 'Customer portal'
  site portal <<'EOF'
server {
    listen 80;
    server_name portal.test;
    root /var/www/portal;
}
EOF
  launch nginx
  visit http://portal.test/
  ;;
works) serves 'Customer portal' http://portal.test/ ;;
break)
  sed -i -E 's/(worker_connections [0-9]+);/\1/' /etc/nginx/nginx.conf
  site accounts <<'EOF'
server {
    listen 80;
    server_name portal.test;

    location / {
        proxy_pass http://127.0.0.1:9999;
    }
}
EOF
  systemctl restart nginx || true
  visit http://portal.test/
  ;;
repair)
  sed -i -E 's/worker_connections [0-9]+$/&;/' /etc/nginx/nginx.conf
  rm /etc/nginx/sites-enabled/accounts
  revive nginx
  ;;
esac
