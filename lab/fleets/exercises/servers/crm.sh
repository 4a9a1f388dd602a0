case $1 in
build)
  install -d -o mysql /run/mysqld # The image masks systemd-tmpfiles.
  launch mariadb
  mariadb <<'EOF'
CREATE DATABASE crm;
CREATE TABLE crm.companies (id INT PRIMARY KEY, name TEXT);
INSERT INTO crm.companies VALUES (1, 'North Depot'), (2, 'South Depot');
CREATE USER crm@localhost IDENTIFIED VIA unix_socket;
CREATE USER analytics@localhost IDENTIFIED VIA unix_socket;
GRANT SELECT, INSERT, UPDATE ON crm.* TO crm@localhost;
GRANT SELECT ON crm.* TO analytics@localhost;
EOF
  account analytics
  application crm 'CRM API' 127.0.0.1:8000 <<'EOF'

import pymysql


def handle(path):
    with pymysql.connect(unix_socket="/run/mysqld/mysqld.sock", user="crm", database="crm") as connection:
        cursor = connection.cursor()
        cursor.execute("SELECT id, name FROM companies")
        return cursor.fetchall()
EOF
  proxy crm 127.0.0.1:8000
  launch crm nginx
  listening 8000
  visit http://crm.test/companies
  ;;
works) serves Depot http://crm.test/companies ;;
break)
  mariadb -e 'SET GLOBAL max_connections = 10'
  put /usr/local/bin/regional-report 755 <<'EOF'
#!/bin/sh
for region in $(seq 15); do
  mariadb crm -e "SELECT $region AS region, SLEEP(86400)" &
  sleep 0.1
done
wait
EOF
  unit regional-report 'Regional sales report' analytics /usr/local/bin/regional-report
  launch regional-report
  retry 20 sh -c 'journalctl -u regional-report | grep -q "Too many connections"'
  sleep 0.5
  visit http://crm.test/companies
  ;;
repair)
  systemctl disable -q --now regional-report
  mariadb -e 'SET GLOBAL max_connections = 151; KILL USER analytics'
  ;;
esac
