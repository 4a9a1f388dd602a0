# Follows the first of the exercise's three unrelated problems.
TIMER=/etc/systemd/system/expire-carts.timer
case $1 in
build)
  host shop.test
  volume /var/lib/shop/sessions www-data size=128m,nr_inodes=4000
  put /var/www/shop/index.php <<'EOF'
<?php
if (!session_start(['save_path' => '/var/lib/shop/sessions'])) {
    http_response_code(500);
    exit("Please try again later.\n");
}
$_SESSION['cart'] ??= [];
printf("<h1>Your cart has %d items</h1>\n", count($_SESSION['cart']));
EOF
  site shop <<'EOF'
server {
    listen 80;
    server_name shop.test;
    root /var/www/shop;
    index index.php;

    location ~ \.php$ {
        include snippets/fastcgi-php.conf;
        fastcgi_pass unix:/run/php/php8.2-fpm.sock;
    }
}
EOF
  job expire-carts 'Expire shopping carts' www-data '/usr/bin/find /var/lib/shop/sessions -type f -mtime +7 -delete' hourly
  launch php8.2-fpm nginx
  systemctl enable -q --now expire-carts.timer
  visit http://shop.test/
  ;;
works) serves 'Your cart' http://shop.test/ ;;
break)
  sed -i 's|^OnCalendar=.*|OnCalendar=*/30 * * * *|' $TIMER
  touch -d '21 days ago' $TIMER
  systemctl stop expire-carts.timer
  systemctl daemon-reload
  systemctl start expire-carts.timer || true
  setpriv --reuid www-data --regid www-data --init-groups /usr/bin/python3 - <<'EOF'
import os, random, time

os.umask(0o077)
for _ in range(os.statvfs("/var/lib/shop/sessions").f_ffree):
    path = "/var/lib/shop/sessions/sess_" + os.urandom(13).hex()
    with open(path, "w") as file:
        file.write("cart|a:0:{}")
    os.utime(path, (time.time() - random.uniform(0, 21 * 86400),) * 2)
EOF
  visit http://shop.test/
  ;;
repair)
  sed -i 's|^OnCalendar=.*|OnCalendar=*:0/30|' $TIMER
  systemctl daemon-reload
  systemctl start expire-carts.timer expire-carts.service
  ;;
esac
