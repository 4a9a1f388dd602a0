# bots.sh run      request a page every 4 to 20 s, as crawlers and scanners do; the scorecard does not count these requests
# bots.sh history  print six hours of earlier access log
BROWSER='Mozilla/5.0 (X11; Linux x86_64; rv:128.0) Gecko/20100101 Firefox/128.0'
CRAWLER='Mozilla/5.0 (compatible; ExampleBot/1.0)'
SITES=(agency wiki booking invoices photos oldshop)
PATHS=(/ / /robots.txt /sitemap.xml /wp-login.php /favicon.ico)
AGENTS=("$CRAWLER" "$CRAWLER" "$BROWSER")
RANDOM=1

choose_request() {
  site=${SITES[RANDOM % 6]} path=${PATHS[RANDOM % 6]} agent=${AGENTS[RANDOM % 3]} client=198.51.100.$((RANDOM % 249 + 2))
}

case $1 in
run)
  while sleep $((RANDOM % 17 + 4)); do
    choose_request
    curl -s -m 10 -o /dev/null --noproxy '*' --interface "$client" -A "$agent" -H "Host: $site.example.test" "http://203.0.113.1$path"
  done ;;
history)
  export TZ=UTC
  for ((age = 21600; age > 0; age -= 8)); do
    choose_request
    # One request in three is a person's.
    ((RANDOM % 3)) || site=agency path=/ agent=$BROWSER
    if [ $site = oldshop ]; then status=502; elif [ $path = / ]; then status=200; else status=404; fi
    printf '%s - - [%(%d/%b/%Y:%T)T +0000] "GET %s HTTP/1.1" %s 157 "-" "%s"\n' $client $((EPOCHSECONDS - age)) $path $status "$agent"
  done ;;
esac
