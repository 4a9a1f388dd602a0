case $1 in
build)
  echo '127.0.0.1 cache.shop.test' >>/etc/hosts
  printf '[redis]\nhost = cache.shop.test\nport = 6379\n' | put /etc/basket/basket.ini
  application basket 'Shopping basket API' 127.0.0.1:8000 <<'EOF'
from configparser import ConfigParser

import redis

config = ConfigParser()
config.read("/etc/basket/basket.ini")
store = redis.Redis(config["redis"]["host"], config["redis"].getint("port"), socket_connect_timeout=1.5)


def handle(path):
    return {"items": store.incr("basket:" + path)}
EOF
  proxy basket 127.0.0.1:8000
  launch redis-server basket nginx
  listening 8000
  visit -X POST http://basket.test/items
  ;;
works) serves '"items"' -X POST http://basket.test/items ;;
break)
  sed -i 's/^127.0.0.1 cache/10.79.0.99 cache/' /etc/hosts
  sed -i 's/^port 6379/port 6380/' /etc/redis/redis.conf
  systemctl restart redis-server
  visit -X POST http://basket.test/items
  ;;
repair)
  sed -i 's/^10.79.0.99 cache/127.0.0.1 cache/' /etc/hosts
  sed -i 's/^port 6380/port 6379/' /etc/redis/redis.conf
  systemctl restart redis-server
  ;;
esac
