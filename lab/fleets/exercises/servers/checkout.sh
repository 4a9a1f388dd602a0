case $1 in
build)
  put /etc/dnsmasq.d/corp.conf <<'EOF'
no-resolv
no-hosts
bind-interfaces
listen-address=127.0.0.1
local=/test/
host-record=payments.corp.test,10.79.0.10
EOF
  application payments 'Payments API' 10.79.0.10:9100 <<'EOF'


def handle(path):
    return {"methods": ["card", "invoice"]}
EOF
  echo 'PAYMENTS_URL=http://payments.corp.test:9100' | put /etc/default/checkout
  application checkout 'Checkout service' 127.0.0.1:8000 <<'EOF'
from os import environ
from urllib.request import urlopen


def handle(path):
    url = environ["PAYMENTS_URL"] + "/methods"
    try:
        with urlopen(url, timeout=1.5) as response:
            return json.load(response)
    except OSError as error:
        logging.error("GET %s failed: %s", url, error)
        return HTTPStatus.BAD_GATEWAY
EOF
  sed -i '/^User=/a EnvironmentFile=/etc/default/checkout' /etc/systemd/system/checkout.service
  proxy checkout 127.0.0.1:8000
  launch dnsmasq payments checkout nginx
  listening 9100
  listening 8000
  visit http://checkout.test/pay
  ;;
works) serves card http://checkout.test/pay ;;
break)
  printf 'nameserver 192.168.300.1\nnameserver 10.255.255.254\nsearch corp.test\n' >/etc/resolv.conf
  sed -i 's/^hosts:.*/hosts:          files/' /etc/nsswitch.conf
  echo '10.79.0.99 payments.corp.test' >>/etc/hosts
  visit http://checkout.test/pay
  ;;
repair)
  echo 'nameserver 127.0.0.1' >/etc/resolv.conf
  sed -i 's/^hosts:.*/& dns/' /etc/nsswitch.conf
  sed -i '/payments.corp.test/d' /etc/hosts
  systemctl restart checkout
  listening 8000
  ;;
esac
