# prepare.sh HOST: runs at the first boot, before systemd. It configures the three applications, the proxies and the mail servers.
FILES=$(dirname "$0")
printf '127.0.0.1 localhost %s\n203.0.113.50 api.weather.test\n' "$1" >/etc/hosts

# vhost NAME DIRECTIVES
vhost() {
  printf 'server {\n  listen 80;\n  server_name %s.example.test;\n  %s\n}\n' "$1" "$2" >"/etc/nginx/sites-available/$1"
  ln -s "../sites-available/$1" /etc/nginx/sites-enabled/
  echo "203.0.113.1 $1.example.test" >>/etc/hosts
}
rm /etc/nginx/sites-enabled/*

# Roundcube
install -d -o mysql /run/mysqld   # The image masks systemd-tmpfiles.
vhost mail 'location / { include proxy_params; proxy_pass http://127.0.0.1:8080; }'
echo 'Listen 127.0.0.1:8080' >/etc/apache2/ports.conf
cat >/etc/apache2/sites-available/mail.conf <<'CONF'
<VirtualHost *:8080>
  ServerName mail.example.test
  DocumentRoot /var/lib/roundcube/public_html
  Include /etc/roundcube/apache.conf
</VirtualHost>
CONF
a2enmod -q proxy_fcgi setenvif
a2enconf -q php8.2-fpm
a2dissite -q 000-default
a2ensite -q mail
sed -i "s/dbuser=''/dbuser='roundcube'/; s/dbpass=''/dbpass='webmail-password'/; s/dbtype=''/dbtype='mysql'/" /etc/roundcube/debian-db.php
sed -i "s/localhost:587/localhost:25/; s/= '%[up]'/= ''/" /etc/roundcube/config.inc.php
# All visitors use one account, which three failed logins would lock for a minute after an outage.
echo "\$config['login_rate_limit'] = 0;" >>/etc/roundcube/config.inc.php
postconf -e myhostname=mail.example.test inet_protocols=ipv4 mailbox_transport=lmtp:unix:private/dovecot-lmtp
echo 'ssl = no' >/etc/dovecot/conf.d/10-ssl.conf
cat >/etc/dovecot/local.conf <<'CONF'
listen = 127.0.0.1
mail_location = maildir:~/Maildir
auth_username_format = %Ln
service lmtp {
  unix_listener /var/spool/postfix/private/dovecot-lmtp {
    user = postfix
  }
}
CONF

# Radicale
ln -s ../apps-available/radicale.ini /etc/uwsgi/apps-enabled/
htpasswd -bc /etc/nginx/calendar.htpasswd alice wonderland
vhost calendar 'location / {
    auth_basic Calendar;
    auth_basic_user_file /etc/nginx/calendar.htpasswd;
    include uwsgi_params;
    uwsgi_param REMOTE_USER $remote_user;
    uwsgi_pass unix:/run/uwsgi/app/radicale/socket;
  }'

# Node-RED
vhost flows 'location / { include proxy_params; proxy_pass http://127.0.0.1:1880; }'
install -D "$FILES/flows.json" -m 644 ~nodered/.node-red/flows.json
sed 's|//uiHost:|uiHost:|' /usr/local/lib/node_modules/node-red/settings.js >~nodered/.node-red/settings.js
chown -R nodered: ~nodered
cat >/etc/systemd/system/nodered.service <<'UNIT'
[Unit]
Description=Node-RED
[Service]
User=nodered
WorkingDirectory=~
ExecStart=/usr/bin/env node-red
KillSignal=SIGINT
Restart=on-failure
RestartSec=20
SyslogIdentifier=Node-RED
[Install]
WantedBy=multi-user.target
UNIT
systemctl enable -q nodered
