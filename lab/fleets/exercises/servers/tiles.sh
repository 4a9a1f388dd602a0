UNIT=/etc/systemd/system/tiles.service
case $1 in
build)
  mkdir -p /var/lib/tiles/{regions,layers}
  for number in {1..54}; do echo "region $number" >"/var/lib/tiles/regions/$number.dat"; done
  for number in {1..8}; do echo "layer $number" >"/var/lib/tiles/layers/$number.dat"; done
  application tiles 'Map tile server' 127.0.0.1:9004 <<'EOF'
from contextlib import ExitStack
from glob import glob

regions = [open(name, "rb") for name in glob("/var/lib/tiles/regions/*.dat")]
LAYERS = sorted(glob("/var/lib/tiles/layers/*.dat"))


def handle(path):
    if path == "/health":
        return {"status": "up"}
    with ExitStack() as stack:
        layers = [stack.enter_context(open(name)) for name in LAYERS]
        return {"regions": len(regions), "layers": [layer.readline().strip() for layer in layers]}
EOF
  proxy tiles 127.0.0.1:9004
  launch tiles nginx
  listening 9004
  visit http://tiles.test/v1/tile/3/4/2
  ;;
works) serves layers http://tiles.test/v1/tile/3/4/2 ;;
break)
  sed -i '/^User=/a LimitNOFILE=64' $UNIT
  revive tiles
  listening 9004
  visit http://tiles.test/v1/tile/3/4/2
  ;;
repair)
  sed -i 's/^LimitNOFILE=.*/LimitNOFILE=4096/' $UNIT
  revive tiles
  listening 9004
  ;;
esac
