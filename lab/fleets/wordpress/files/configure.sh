# Second half of the build, without a network: the site, its database and 50 posts.
F=/run/files
mkdir -p /srv/wordpress/{db,log/mariadb,tmp,run}
cd /srv/wordpress
cp -rL /usr/share/wordpress www 2>/dev/null || [ -e www/index.php ]  # The package has dangling links.
rm -f www/.htaccess www/wp-config.php
cp -rLn /var/lib/wordpress/wp-content/. www/wp-content/
mkdir -p www/wp-content/{mu-plugins,uploads,upgrade}
cp $F/plugins/*.php www/wp-content/mu-plugins/
cp $F/wp-config.php www/
cp $F/{nginx.conf,php-fpm.conf,my.cnf,supervisord.conf} .
chown -R www-data www tmp
chown mysql db run log/mariadb
mariadb-install-db --no-defaults --datadir="$PWD/db" --user=mysql --auth-root-authentication-method=normal --skip-test-db

supervisord -n -c "$PWD/supervisord.conf" &
sql() { mariadb --no-defaults -h 127.0.0.1 -u root "$@"; }
for _ in $(seq 240); do sql -e 'select 1' >/dev/null 2>&1 && curl -sf -o /dev/null http://127.0.0.1/readme.html && break; sleep 0.5; done
sql -e "create database wordpress; create user wordpress@'%' identified by 'wp-secret'; grant all on wordpress.* to wordpress@'%'"
curl -fsS --retry 5 -o /dev/null 'http://127.0.0.1/wp-admin/install.php?step=2' \
  --data 'weblog_title=Garden+Notes&user_name=anna&admin_password=a-long-secret&admin_password2=a-long-secret&pw_weak=1&admin_email=anna%40example.org&blog_public=0&language='
php $F/posts.php www
curl -fsSL http://127.0.0.1/ | grep -c 'Note 50'
kill $!
wait $!
find log -type f -delete
