RULES=/etc/postgresql/15/main/pg_hba.conf
case $1 in
build)
  launch postgresql
  retry 20 pg_isready
  password=$(openssl rand -hex 12)
  env -C / setpriv --reuid postgres --regid postgres --init-groups psql -Xq -v ON_ERROR_STOP=1 <<EOF
CREATE ROLE inventory LOGIN PASSWORD '$password';
CREATE DATABASE inventory OWNER inventory;
\connect inventory
SET ROLE inventory;
CREATE TABLE stock AS VALUES ('bolts', 400), ('hinges', 35);
EOF
  echo "DATABASE_URL=postgresql://inventory:$password@127.0.0.1/inventory" | put /etc/default/inventory 600
  application inventory 'Inventory API' 127.0.0.1:8000 <<'EOF'
from contextlib import closing
from os import environ

import psycopg2


def handle(path):
    with closing(psycopg2.connect(environ["DATABASE_URL"])) as connection, connection, connection.cursor() as cursor:
        cursor.execute("TABLE stock")
        return dict(cursor.fetchall())
EOF
  sed -i '/^User=/a EnvironmentFile=/etc/default/inventory' /etc/systemd/system/inventory.service
  proxy inventory 127.0.0.1:8000
  launch inventory nginx
  listening 8000
  visit http://inventory.test/stock
  ;;
works) serves bolts http://inventory.test/stock ;;
break)
  sed -i -E '/^local\s+all\s+postgres/a host    all             all             all                     reject' $RULES
  systemctl reload postgresql@15-main
  visit http://inventory.test/stock
  ;;
repair)
  sed -i -E '/^host.*reject$/d' $RULES
  systemctl reload postgresql@15-main
  retry 5 serves bolts http://inventory.test/stock
  ;;
esac
