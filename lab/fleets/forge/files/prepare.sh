# prepare.sh HOST: runs at the first boot, before systemd. It configures the two applications and their proxies.
echo "127.0.0.1 localhost $1" >/etc/hosts

# vhost NAME PORT
vhost() {
  printf 'server {\n  listen 80;\n  server_name %s.example.test;\n  location / { include proxy_params; proxy_pass http://127.0.0.1:%s; }\n}\n' \
    "$1" "$2" >"/etc/nginx/sites-available/$1"
  ln -s "../sites-available/$1" /etc/nginx/sites-enabled/
  echo "203.0.113.1 $1.example.test" >>/etc/hosts
}
rm /etc/nginx/sites-enabled/*

# MediaWiki. Debian's Varnish listens on port 6081 and forwards to port 8080.
install -d -o mysql -g mysql /run/mysqld /var/lib/mysql
printf '[mysqld]\nlog_bin = mysql-bin\n' >/etc/mysql/mariadb.conf.d/60-binlog.cnf
vhost wiki 6081
# The simulated visitor finds a form's token only if the value directly follows the name.
echo "sub_filter 'name=\"wpLoginToken\" type=\"hidden\"' 'type=\"hidden\" name=\"wpLoginToken\"';" >/etc/nginx/conf.d/token.conf
echo 'proxy_set_header Accept-Encoding "";' >>/etc/nginx/proxy_params
# The visitor cannot resolve the site's name, so redirects must be relative.
printf 'absolute_redirect off;\nproxy_redirect http://wiki.example.test/ /;\n' >>/etc/nginx/proxy_params
echo 'Listen 127.0.0.1:8080' >/etc/apache2/ports.conf
cat >/etc/apache2/sites-available/wiki.conf <<'CONF'
<VirtualHost *:8080>
  ServerName wiki.example.test
  DocumentRoot /var/lib/mediawiki
</VirtualHost>
CONF
a2dismod -q mpm_event
a2enmod -q mpm_prefork php8.2
a2enconf -q mediawiki
a2dissite -q 000-default
a2ensite -q wiki
cat >>/etc/mediawiki/LocalSettings.php <<'CONF'
$wgPingback = false;
$wgObjectCaches['redis'] = [ 'class' => 'RedisBagOStuff', 'servers' => [ '127.0.0.1:6379' ] ];
$wgMainCacheType = 'redis';
$wgSessionCacheType = 'redis';
$wgCdnServersNoPurge = [ '127.0.0.1' ];
$wgPasswordAttemptThrottle = [];
$wgGroupPermissions['*']['noratelimit'] = true;
wfLoadExtension( 'VisualEditor' );
CONF
# In the reported outages, nothing restarted these two.
for unit in redis-server varnish; do
  printf '[Service]\nRestart=no\n' | install -D -m 644 /dev/stdin "/etc/systemd/system/$unit.service.d/override.conf"
done

# Gitea
vhost git 3000
cat >/etc/systemd/system/gitea.service <<UNIT
[Unit]
Description=Gitea
Wants=postgresql.service
After=network.target postgresql.service
[Service]
User=git
Group=git
WorkingDirectory=/var/lib/gitea/
ExecStart=/usr/local/bin/gitea web --config /etc/gitea/app.ini
Restart=always
RestartSec=2s
Environment=USER=git HOME=$(echo ~git) GITEA_WORK_DIR=/var/lib/gitea
[Install]
WantedBy=multi-user.target
UNIT
systemctl enable -q gitea
