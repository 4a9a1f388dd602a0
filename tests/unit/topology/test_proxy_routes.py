"""What serves each path of a site, and when a configuration is read again."""

from engine.topology.proxy.model import Address, Binding
from tests.unit.topology.test_proxy_config import MAIN, read


def routes(host):
    return {
        it.path: " ".join(map(str, it.upstreams)) or it.directory or it.kind
        for it in host.locations
    }


def test_nginx_resolves_groups_variables_and_fallbacks(tmp_path):
    text = r"""error_log /errors warn;
    stream { upstream db { server db:5432; } server { listen 5432; proxy_pass db; } }
    http { root /www; ssl_certificate all.pem;
      upstream App { server unix:/run/a.sock; server [::1]:81 backup; server b:1 down; }
      server { listen 443 ssl proxy_protocol; set $name api; set $port 82;
        location / { try_files $uri @app; }
        location @app { proxy_pass http://app; }
        location @unused { proxy_pass http://old; }
        location ^~ /api { proxy_pass http://$name:${port}$request_uri; }
        location /any { proxy_pass http://$http_target; }
        location /s { proxy_pass http://unix:/run/s.sock:/x; }
        location /img { alias /images; }
        location /blog { try_files $uri /blog/index.php?$args;
          location ~ \.php$ { fastcgi_pass 127.0.0.1:9000; } } }
      server { if ($host = a.test) { return 301 https://$host; } return 404; error_log /own; }
      server { rewrite ^/old$ /new permanent; } }"""
    found = read(tmp_path, {MAIN: text})
    site, redirect, static = found.hosts
    assert routes(site) == {
        "/": "unix:/run/a.sock [::1]:81", "/api": "api:82", "/any": "upstream", "/img": "/images",
        "/s": "unix:/run/s.sock", "/blog": "127.0.0.1:9000", r"~ \.php$": "127.0.0.1:9000",
    }  # fmt: skip
    assert site.bindings == (Binding("", 443, is_tls=True, has_proxy_protocol=True),)
    assert (site.certificates, site.error_logs) == (("/etc/nginx/all.pem",), ("/errors",))
    assert (redirect.certificates, redirect.error_logs) == ((), ("/own",))
    assert (routes(redirect), routes(static)) == ({"/": "redirect"}, {"/": "/www"})
    assert found.tcp_upstreams == (Address("db", 5432),)


def test_apache_hosts_inherit_the_global_rules_that_they_do_not_hide(tmp_path):
    text = """LoadModule proxy_fcgi_module x.so\nListen 80\nErrorLog ${LOGS}/errors
    <IfModule !mod_php8.c>\n<IfModule mod_proxy_fcgi.c>\n<FilesMatch php$>
      SetHandler "proxy:unix:/run/php.sock|fcgi://localhost"
    </FilesMatch>\n</IfModule>\n</IfModule>
    <IfDefine CGI>\nInclude absent\nScriptAlias /cgi /cgi\n</IfDefine>
    Alias /wiki /usr/share/wiki
    <Proxy balancer://all>\nBalancerMember ajp://a\nBalancerMember http://b:81\n</Proxy>
    <VirtualHost *>\nDocumentRoot /www
      <Location /app>\nProxyPass unix:/run/a.sock|uwsgi://localhost/\n</Location>
    </VirtualHost>
    <VirtualHost *:80>\nDocumentRoot /www\nProxyPass /static !\nProxyPass / balancer://all/
      RewriteEngine on\nRewriteRule ^/ws/(.*) ws://c:82/$1 [P,L]
    </VirtualHost>
    <VirtualHost *:80>\nServerName a.test\nRewriteEngine on\nRewriteCond %{SERVER_NAME} =a.test
      RewriteRule ^ https://%{SERVER_NAME}%{REQUEST_URI} [END,NE,R=permanent]
    </VirtualHost>"""
    found = read(tmp_path, {"etc/apache2/apache2.conf": text}, "apache2")
    assert list(map(routes, found.hosts)) == [
        {
            "/": "/www",
            "/wiki": "/usr/share/wiki",
            "/app": "unix:/run/a.sock",
            "~ php$": "unix:/run/php.sock",
        },
        {"/": "a:8009 b:81", "/static": "/www", "/ws/": "c:82"},
        {"/": "redirect"},
    ]
    assert {(it.bindings, it.error_logs) for it in found.hosts} == {
        ((Binding("", 80),), ("/logs/errors",))
    }
    assert not found.problems


def test_a_configuration_is_parsed_again_only_after_a_change(tmp_path, monkeypatch):
    read(tmp_path, {MAIN: "http { include /sites/*; }"})
    for name, port, ports in (("a", 81, [81]), ("b", 82, [81, 82]), ("a", 83, [83, 82])):
        found = read(tmp_path, {f"sites/{name}": f"server {{ listen {port}; }}"})
        assert [it.bindings[0].port for it in found.hosts] == ports
    monkeypatch.setattr("engine.topology.proxy.files.CLOCK_TICK_NS", -1)
    assert read(tmp_path, {}) is found
    (tmp_path / "sites/a").unlink()
    assert len(read(tmp_path, {}).hosts) == 1
