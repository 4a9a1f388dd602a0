# The program of every workload: busybox httpd, with page.sh as its only page.
case $PAGE_SIZE in '' | *[!0-9]*)
  echo "FATAL invalid configuration: PAGE_SIZE must be an integer, got \"$PAGE_SIZE\"" >&2
  exit 78
esac
mkdir -p /tmp/site/cgi-bin
echo ready >/tmp/site/ready
busybox cp /app/page.sh /tmp/site/cgi-bin/index.cgi
echo "INFO $NAME listens on port 8000"
httpd -f -p 8000 -h /tmp/site &
# Requests may still arrive until the pod has left its Service's endpoints.
trap 'echo "INFO $NAME shuts down"; sleep 3; exit 0' TERM
wait $!
