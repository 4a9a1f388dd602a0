# Builds the images of the stack on top of debian:stack. Releases 1 and 2 are good; 3 to 5 are faulty.
set -eu
F=$HERE/files
image() { docker image inspect "$1" >/dev/null 2>&1 || { printf '%s\n' "${@:2}" | DOCKER_BUILDKIT=0 docker build -q --network none -t "$1" -; }; }
put() { echo "RUN echo $(base64 -w0 "$F/$1") | base64 -d >$2"; }
B='FROM debian:stack'
image haproxy:2.6 "$B" 'STOPSIGNAL SIGUSR1' 'CMD ["haproxy","-W","-db","-f","/usr/local/etc/haproxy/haproxy.cfg"]'
image redis:7 "$B" 'RUN mkdir /data && chown redis /data' 'USER redis' 'WORKDIR /data' 'EXPOSE 6379' 'CMD ["redis-server","--protected-mode","no"]'
image mailsink:1 "$B" 'EXPOSE 1025' 'STOPSIGNAL SIGINT' 'CMD ["python3","-m","aiosmtpd","-n","-l","0.0.0.0:1025","-c","aiosmtpd.handlers.Sink"]'
image postgres:15 "$B" "$(put postgres.sh /entry.sh)" 'RUN install -d -o postgres -m 700 /var/lib/postgresql/data' \
  'ENV PGDATA=/var/lib/postgresql/data PATH=/usr/lib/postgresql/15/bin:/usr/sbin:/usr/bin:/sbin:/bin' 'USER postgres' 'EXPOSE 5432' 'STOPSIGNAL SIGINT' 'CMD ["sh","/entry.sh"]'
if [ "$APP" = light ]; then
for n in 1 2 3 4 5; do DOCKER_BUILDKIT=0 docker build -q --build-arg RELEASE=$n -t light:5.0.4-$n "$F/light"; done
else
image redmine:5.0.4-1 "$B" 'WORKDIR /usr/share/redmine' 'ENV RAILS_ENV=production REDMINE_INSTANCE=default RAILS_LOG_TO_STDOUT=1' "$(put redmine.sh /prepare.sh)" 'RUN sh -e /prepare.sh' \
  'USER www-data' 'EXPOSE 3000' 'CMD ["bundle","exec","puma","-b","tcp://0.0.0.0:3000","-t","5:5","-e","production"]'
release() { image "redmine:5.0.4-$1" 'FROM redmine:5.0.4-1' 'USER root' "RUN $2" 'USER www-data'; }
release 2 'echo "<!-- 2 -->" >>app/views/welcome/index.html.erb'
release 3 'echo "<%= @issue.due_dat %>" >>app/views/issues/show.html.erb'                      # One page answers 500.
release 4 "echo 'require \"redmine_agile\" if \$PROGRAM_NAME !~ /rake/' >config/initializers/50-agile.rb"   # Does not start.
release 5 "$(put leak.rb config/initializers/50-audit.rb | cut -c5-)"                          # Leaks 6 MB for each request.
fi
