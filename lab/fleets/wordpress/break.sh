#!/bin/bash
# break.sh SCENARIO on|off|check, inside run.sh: start a scenario, undo it as an operator would, or check
# whether its fault is present. fleet.toml describes the scenarios.
set -u
tr '\0' '\n' </proc/1/environ | grep -qx container=reference-fleet && cd /srv/wordpress || { echo "Run this inside run.sh." >&2; exit 2; }
PLUGINS=www/wp-content/mu-plugins
ctl() { supervisorctl -c supervisord.conf "$@"; }
is_running() { ctl status "$1" | grep -q RUNNING; }
start() { is_running "$1" || ctl start "$1"; }
crash() { local pid; pid=$(ctl pid "$1") && [ "$pid" -gt 0 ] && kill -KILL "$pid"; }
sql() { mariadb --no-defaults --connect-timeout 5 -h 127.0.0.1 -u root "$@"; }
hold() { "$@" >/dev/null 2>&1 & echo $! >run/fault.pid; }
release() { kill "$(cat run/fault.pid)" 2>/dev/null; rm -f run/fault.pid; }

case "$*" in
"restart on") ctl restart php-fpm ;;
"reload on") ctl signal HUP nginx ;;
"backup on") mariadb-dump --no-defaults -h 127.0.0.1 -u root --single-transaction wordpress >tmp/backup.sql ;;
"good-update on") echo "<?php add_filter('the_content', fn (\$text) => \$text . '<p>Share this.</p>');" >$PLUGINS/share.php ;;
"restart off" | "reload off" | "backup off" | "good-update off") ;;

"database on") crash mariadb ;;
"database off") start mariadb ;;
"redis on") crash redis ;;
"redis check") ! redis-cli ping ;;
"redis off") start redis ;;
"nginx on") crash nginx ;;
"nginx check") ! is_running nginx ;;
"nginx off")
  is_running nginx && exit
  ss -Hltnp 'sport = :80' | grep -o 'pid=[0-9]*' | cut -d= -f2 | sort -u | xargs -r kill
  sleep 1; start nginx ;;
"hang on") echo "<?php sleep(30);" >$PLUGINS/newsletter.php ;;
"hang off") rm -f $PLUGINS/newsletter.php; ctl restart php-fpm ;;
"update on") echo "<?php add_filter('the_content', gallery_options()['filter']);" >$PLUGINS/gallery.php ;;
"update off") rm -f $PLUGINS/gallery.php ;;
"lock on") hold mariadb --no-defaults -h 127.0.0.1 -u root wordpress -e 'lock tables wp_posts write; select sleep(36000)' ;;
"lock off")
  sql -N -e "select concat('kill ', id, ';') from information_schema.processlist where info like '%sleep(36000)%' and id <> connection_id()" | sql
  release ;;
"password on") sql -e "alter user wordpress@'%' identified by 'another'" ;;
"password off") sql -e "alter user wordpress@'%' identified by 'wp-secret'" ;;
"disk on")
  sql wordpress -e 'create table if not exists wp_gallery (picture longblob)'
  dd if=/dev/zero of=db/old-dump.sql bs=64k status=none
  # A large upload now fails or waits for space.
  hold mariadb --no-defaults -h 127.0.0.1 -u root wordpress -e 'insert into wp_gallery values (repeat("x", 9000000))' ;;
"disk check") [ "$(df --output=avail db | tail -n 1)" -lt 1024 ] ;;
"disk off") rm -f db/old-dump.sql; release; start mariadb; sql wordpress -e 'drop table if exists wp_gallery' ;;
"connections on")
  hold php -r 'for ($c = [];;) { try { $c[] = new mysqli("127.0.0.1", "wordpress", "wp-secret", "wordpress"); } catch (Throwable $e) { usleep(50000); } }' ;;
"connections off") release ;;
*) echo "Unknown scenario: $*. See fleet.toml." >&2; exit 2 ;;
esac
