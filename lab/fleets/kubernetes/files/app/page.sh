#!/bin/sh
# A CGI page that succeeds if the pages at BACKEND_URLS do. While /tmp/fault exists, it logs that file's line and fails.
fail() {
  echo "ERROR $2" >&2
  printf 'HTTP/1.0 %s\r\nContent-Type: text/plain\r\n\r\nSorry.\n' "$1"
  exit
}
if [ -e /tmp/fault ]; then
  read -r line </tmp/fault
  fail "500 Internal Server Error" "$line"
fi
for url in $BACKEND_URLS; do
  host=${url#http://} address=
  # A static busybox cannot resolve names.
  while read -r ip name; do [ "$name" != "${host%%:*}" ] || address=$ip; done </etc/hosts
  [ -n "$address" ] || fail "502 Bad Gateway" "GET $url failed: Name or service not known"
  error=$(wget -q -O /dev/null "http://$address:${host#*:}" 2>&1) || fail "502 Bad Gateway" "GET $url failed: ${error#wget: }"
done
echo "INFO GET / 200" >&2
printf 'Content-Type: text/html\r\n\r\n<!doctype html><html><title>Town library</title><body>%s: %s books</body></html>\n' "$NAME" "$PAGE_SIZE"
