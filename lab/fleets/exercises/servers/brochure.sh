# visitor: curl -sf -m 3 http://10.79.0.10/ >/dev/null
case $1 in
build)
  host brochure.test
  rm -f /var/www/html/*
  page /var/www/html/index.html 'Our products'
  echo 'ServerName brochure.test' >>/etc/apache2/apache2.conf
  launch apache2
  visit http://brochure.test/
  ;;
works) serves 'Our products' http://brochure.test/ ;;
break)
  iptables -A INPUT -p tcp --dport 80 -j DROP
  chmod 600 /var/www/html/index.html
  visit http://brochure.test/
  ;;
repair)
  iptables -D INPUT -p tcp --dport 80 -j DROP
  chmod 644 /var/www/html/index.html
  ;;
esac
