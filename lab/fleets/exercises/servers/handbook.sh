# visitor: curl -sf -m 3 http://10.79.0.10/ >/dev/null
SITE=/etc/nginx/sites-available/handbook
case $1 in
build)
  host handbook.test
  page /var/www/handbook/index.html 'Staff handbook'
  site handbook <<'EOF'
server {
    listen 80;
    server_name handbook.test;
    root /var/www/handbook;
}
EOF
  launch nginx
  visit http://handbook.test/
  ;;
works) serves 'Staff handbook' http://handbook.test/ ;;
break)
  sed -i 's/listen 80;/listen 127.0.0.1:80;/' $SITE
  systemctl restart nginx
  visit http://handbook.test/
  curl -s -m 2 -o /dev/null http://localhost/
  ;;
repair)
  sed -i 's/listen 127.0.0.1:80;/listen 80;/' $SITE
  systemctl restart nginx
  ;;
esac
