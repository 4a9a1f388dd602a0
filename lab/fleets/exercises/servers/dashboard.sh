SITE=/etc/nginx/sites-available/dashboard
# issue FROM TO: let the server's authority sign the site's certificate for that period.
issue() {
  openssl ca -batch -notext -config /etc/ssl/corp/ca.cnf -in /etc/ssl/corp/dashboard.csr -out /etc/nginx/ssl/server.crt \
    -startdate "$(date -ud "$1" +%y%m%d%H%M%SZ)" -enddate "$(date -ud "$2" +%y%m%d%H%M%SZ)" 2>/dev/null
}
case $1 in
build)
  host dashboard.test
  put /etc/ssl/corp/ca.cnf <<'EOF'
[ca]
default_ca = corp

[corp]
certificate = /usr/local/share/ca-certificates/corp.crt
private_key = /etc/ssl/private/corp.key
database = /etc/ssl/corp/index
serial = /etc/ssl/corp/serial
new_certs_dir = /etc/ssl/corp
default_md = sha256
unique_subject = no
copy_extensions = copy
policy = names

[names]
commonName = supplied
EOF
  touch /etc/ssl/corp/index
  echo 1000 >/etc/ssl/corp/serial
  mkdir -p /etc/nginx/ssl
  AUTHORITY=/usr/local/share/ca-certificates/corp.crt KEY=(-nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256)
  openssl req -x509 "${KEY[@]}" -days 3650 -subj '/CN=Corp CA' -keyout /etc/ssl/private/corp.key -out $AUTHORITY 2>/dev/null
  openssl req "${KEY[@]}" -subj /CN=dashboard.test -addext subjectAltName=DNS:dashboard.test \
    -keyout /etc/nginx/ssl/server.key -out /etc/ssl/corp/dashboard.csr 2>/dev/null
  # update-ca-certificates does the same in several seconds.
  cat $AUTHORITY >>/etc/ssl/certs/ca-certificates.crt
  ln -s $AUTHORITY "/etc/ssl/certs/$(openssl x509 -noout -hash -in $AUTHORITY).0"
  issue '1 hour ago' '1 year'
  page /var/www/dashboard/index.html 'Sales dashboard'
  site dashboard <<'EOF'
server {
    listen 443 ssl;
    server_name dashboard.test;
    ssl_certificate /etc/nginx/ssl/server.crt;
    ssl_certificate_key /etc/nginx/ssl/server.key;
    root /var/www/dashboard;
}
EOF
  launch nginx
  visit https://dashboard.test/
  ;;
works) serves 'Sales dashboard' https://dashboard.test/ ;;
break)
  issue '1 year ago' '2 hours ago'
  sed -i 's|ssl/server\.|ssl/fullsite.|' $SITE
  systemctl restart nginx || true
  visit https://dashboard.test/
  ;;
repair)
  sed -i 's|ssl/fullsite\.|ssl/server.|' $SITE
  issue '1 hour ago' '1 year'
  revive nginx
  ;;
esac
