# visitor: curl -sf -m 3 http://10.79.0.10:3000/routes >/dev/null
UNIT=/etc/systemd/system/gateway.service
case $1 in
build)
  application gateway 'API gateway' 0.0.0.0:3000 <<'EOF'


def handle(path):
    return {"routes": ["/v1/customers", "/v1/quotes"]}
EOF
  sed -i -e '/^User=/a WorkingDirectory=/opt/gateway' -e 's/^Restart=.*/Restart=always/' $UNIT
  launch gateway
  listening 3000
  visit http://10.79.0.10:3000/routes
  ;;
works) serves customers http://10.79.0.10:3000/routes ;;
break)
  sed -i -e 's/^User=.*/User=apigw/' -e 's|^WorkingDirectory=.*|WorkingDirectory=/srv/gateway|' -e 's/server\.py/sever.py/' $UNIT
  revive gateway || true
  visit http://10.79.0.10:3000/routes
  sleep 3
  ;;
repair)
  account apigw
  install -d -o apigw /srv/gateway
  sed -i 's/sever\.py/server.py/' $UNIT
  revive gateway
  listening 3000
  ;;
esac
