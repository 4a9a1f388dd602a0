#!/bin/bash
# break.sh SCENARIO on|off|check, inside run.sh: start a scenario, undo it as an operator would, or check
# whether its fault is present. fleet.toml describes the scenarios.
# break.sh SCENARIO state: print a digest of everything that the scenarios edit.
set -u
. "$(dirname "$0")/../common/hosts.sh"
SETTINGS=/etc/mediawiki/LocalSettings.php UNIT=/etc/systemd/system/gitea.service
EXTENSION=/usr/share/mediawiki/extensions-core/VisualEditor/extension.json
REPOSITORIES=/var/lib/gitea/data/gitea-repositories DUMP=/var/lib/mysql/all-databases.sql

server() { on server "$@"; }
is_listening() { server ss -Hltn "sport = :$1" | grep -q .; }
start() { server sh -c 'systemctl reset-failed "$0"; systemctl start "$0"' "$1" && retry 60 is_listening "$2"; }
restart_gitea() { server systemctl daemon-reload && server systemctl restart gitea && retry 60 is_listening 3000; }
has_config() { server pgrep -f 'gitea web --config' >/dev/null; }
sql() { server runuser -u postgres -- env -C / psql -Atc "$1" giteadb; }
# edit FILE SED_SCRIPT: the copy for restore stays outside the server.
edit() { server cat "$1" >"$MOUNTS/${1##*/}" && server sed -i "$2" "$1"; }
is_edited() { [ -e "$MOUNTS/${1##*/}" ] && ! server cmp -s "$1" - <"$MOUNTS/${1##*/}"; }
restore() { ! is_edited "$1" || server tee "$1" <"$MOUNTS/${1##*/}" >/dev/null; }

case "$*" in
*" state") server sha256sum $SETTINGS $UNIT $EXTENSION ;;

"backup on") server bash -eo pipefail -c 'cd /; mariadb-dump --single-transaction my_wiki | gzip >/var/backups/wiki.sql.gz
  runuser -u git -- gitea -c /etc/gitea/app.ini dump --quiet --file - >/var/backups/gitea.zip' ;;
"gitea-restart on") server systemctl restart gitea && retry 60 is_listening 3000 ;;
"wiki-setting on") server sed -i '$a $wgRCMaxAge = 180 * 86400;' $SETTINGS ;;
"backup off" | "gitea-restart off" | "wiki-setting off") ;;

"no-skins on") edit $SETTINGS '/^wfLoadSkin/d' ;;
"no-skins check") ! server grep -q ^wfLoadSkin $SETTINGS ;;
"settings-typo on") edit $SETTINGS '$a $wgContentNamespaces = arrray( NS_MAIN, NS_HELP );' ;;
"settings-typo check") server grep -q arrray $SETTINGS ;;
"server-unset on") edit $SETTINGS '/^$wgServer /d' ;;
"server-unset check") ! server grep -q '^$wgServer ' $SETTINGS ;;
"no-skins off" | "settings-typo off" | "server-unset off") restore $SETTINGS ;;

"varnish-crash on") server systemctl kill -s KILL varnish ;;
"varnish-crash check") ! is_listening 6081 ;;
"varnish-crash off") start varnish 6081 ;;

"database-disk-full on") server sh -c 'head -c 600M /dev/zero >"$0"; sync -f "$0"; ! head -c 600M /dev/zero >>"$0"' $DUMP ;;
"database-disk-full check") [ "$(server stat -fc %a /var/lib/mysql)" -lt 256 ] ;;
"database-disk-full off") server rm -f $DUMP && start mariadb 3306 ;;

"redis-crash on") server systemctl kill -s KILL redis-server ;;
"redis-crash check") ! is_listening 6379 ;;
"redis-crash off") start redis-server 6379 ;;

"extension-too-new on") edit $EXTENSION 's/"MediaWiki": ">= [0-9.]*"/"MediaWiki": ">= 1.43"/' ;;
"extension-too-new check") is_edited $EXTENSION ;;
"extension-too-new off") restore $EXTENSION ;;

"repository-owner on") server chown -R root: $REPOSITORIES && server chmod -R o= $REPOSITORIES ;;
"repository-owner check") ! server setpriv --reuid git --regid git --init-groups test -r $REPOSITORIES/alice/notes.git/HEAD ;;
"repository-owner off") server chown -R git: $REPOSITORIES && sql 'update repository set status = 0, is_empty = false' ;;

"repositories-missing on") server mv $REPOSITORIES/alice /srv/alice ;;
"repositories-missing check") ! server test -d $REPOSITORIES/alice ;;
"repositories-missing off")
  server test -d $REPOSITORIES/alice || server mv /srv/alice $REPOSITORIES/
  sql 'update repository set status = 0, is_empty = false' ;;

"gitea-disabled on") server systemctl disable -q --now gitea ;;
"gitea-disabled check") ! is_listening 3000 ;;
"gitea-disabled off") server systemctl enable -q gitea && start gitea 3000 ;;

"broken-rows on") sql "update repo_unit set config = '&' || config where type = 2" ;;
"broken-rows check") sql 'select config from repo_unit' | grep -q '^&' ;;
"broken-rows off") sql "update repo_unit set config = ltrim(config, '&') where type = 2" ;;

"config-path on") edit $UNIT 's/ --config .*//' && restart_gitea ;;
"config-path check") ! has_config ;;
"config-path off") restore $UNIT && { has_config || restart_gitea; } ;;
*) echo "Unknown scenario: $*. See fleet.toml." >&2; exit 2 ;;
esac
