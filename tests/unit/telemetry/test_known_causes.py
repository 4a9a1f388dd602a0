"""Detection of causes that need a person to fix, in log lines from real software."""

import json
import random
import time
import timeit
from functools import partial

import pytest

from engine.observe.telemetry.adapters.log_lines import LogFormat, read
from engine.observe.telemetry.known_causes import CAUSES, cause_in, dependency_in
from engine.observe.telemetry.logs import TemplateCounter
from engine.observe.telemetry.probe_failures import TLS_CAUSES

CAUSE_BY_LINE = {
    # Databases and permissions
    "ORA-01653: unable to extend table SHOP.ORDERS by 128 in tablespace USERS": "database-full",
    "PHP Fatal error:  Allowed memory size of 134217728 bytes exhausted (tried to allocate 20480 bytes)": "memory-limit",
    "FATAL: sorry, too many clients already": "connections-used-up",
    "too many connections": "connections-used-up",
    # Python
    "OSError: [Errno 28] No space left on device": "disk-full",
    "OSError: [Errno 28] No space left on device: '/var/lib/shop/orders.db'": "disk-full",
    "OSError(28, 'No space left on device')": "disk-full",
    "OSError: [Errno 122] Disk quota exceeded": "disk-full",
    "OSError: [Errno 28] Auf dem Gerät ist kein Speicherplatz mehr verfügbar": "disk-full",  # codespell:ignore ist
    "sqlite3.OperationalError: database or disk is full": "disk-full",
    "sqlite3.DatabaseError: database disk image is malformed": "data-damaged",
    'psycopg2.OperationalError: connection to server at "db" (10.0.0.3), port 5432 failed: FATAL:  password authentication failed for user "shop"': "credential-refused",
    "asyncpg.exceptions.InsufficientPrivilegeError: permission denied for table orders": "rights-refused",
    "PermissionError: [Errno 13] Permission denied: '/data/invoices/8812.pdf'": "permission-denied",
    "requests.exceptions.HTTPError: 500 Server Error: Internal Server Error for url: https://api.pay.example/v1/charges": "dependency-fails",
    "httpx.HTTPStatusError: Server error '503 Service Unavailable' for url 'https://api.pay.example/v1'": "dependency-fails",
    "aiohttp.client_exceptions.ClientResponseError: 502, message='Bad Gateway', url='https://api.pay.example/v1'": "dependency-fails",
    "urllib.error.HTTPError: HTTP Error 503: Service Unavailable": "dependency-fails",
    "ssl.SSLCertVerificationError: [SSL: CERTIFICATE_VERIFY_FAILED] certificate verify failed: certificate has expired (_ssl.c:1006)": "certificate-expired",
    "socket.gaierror: [Errno -2] Name or service not known": "name-not-resolved",
    "botocore.exceptions.ClientError: An error occurred (AccessDenied) when calling the PutObject operation: Access Denied": "permission-denied",
    "botocore.exceptions.ClientError: An error occurred (ExpiredToken) when calling the ListBuckets operation: The provided token has expired.": "credential-refused",
    "botocore.exceptions.ClientError: An error occurred (RequestTimeTooSkewed) when calling the PutObject operation: The difference between the request time and the current time is too large.": "clock-wrong",
    "openai.RateLimitError: Error code: 429 - {'error': {'message': 'You exceeded your current quota, please check your plan and billing details.', 'type': 'insufficient_quota'}}": "quota-used-up",
    "smtplib.SMTPAuthenticationError: (535, b'5.7.8 Username and Password not accepted')": "credential-refused",
    "django.core.exceptions.ImproperlyConfigured: The SECRET_KEY setting must not be empty.": "settings-refused",
    "[2026-05-27 01:50:36 +0000] [7] [CRITICAL] WORKER TIMEOUT (pid:12)": "workers-used-up",
    "*** uWSGI listen queue of socket \":8000\" (fd: 3) full !!! (101/100) ***": "workers-used-up",
    # Node
    "Error: ENOSPC: no space left on device, write": "disk-full",
    "AxiosError: Request failed with status code 500": "dependency-fails",
    "FetchError: request to https://api.pay.example/v1 failed, reason: certificate has expired": "certificate-expired",
    "Error: certificate has expired { code: 'CERT_HAS_EXPIRED' }": "certificate-expired",
    "Error: getaddrinfo ENOTFOUND api.pay.example": "name-not-resolved",
    "Error: EACCES: permission denied, open '/data/orders.json'": "permission-denied",
    "MongoServerError: Authentication failed.": "credential-refused",
    # Java
    "java.io.IOException: No space left on device": "disk-full",
    "javax.net.ssl.SSLHandshakeException: PKIX path validation failed: java.security.cert.CertPathValidatorException: validity check failed": "certificate-expired",
    "Caused by: java.security.cert.CertificateExpiredException: NotAfter: Sat Nov 07 11:52:33 UTC 2020": "certificate-expired",
    'org.postgresql.util.PSQLException: FATAL: password authentication failed for user "shop"': "credential-refused",
    "java.net.UnknownHostException: api.pay.example: Name or service not known": "name-not-resolved",
    "java.nio.file.AccessDeniedException: /data/orders": "permission-denied",
    'org.springframework.web.client.HttpServerErrorException$InternalServerError: 500 Internal Server Error: "[no body]"': "dependency-fails",
    "feign.FeignException$ServiceUnavailable: [503 Service Unavailable] during [GET] to [http://rates.example/eur]": "dependency-fails",
    "org.apache.kafka.common.errors.SaslAuthenticationException: Authentication failed: Invalid username or password": "credential-refused",
    "org.apache.kafka.common.errors.TopicAuthorizationException: Not authorized to access topics: [orders]": "rights-refused",
    "java.util.concurrent.RejectedExecutionException: Thread pool is EXHAUSTED!": "workers-used-up",
    "All threads (200) are currently busy, waiting. Increase maxThreads (200) or check the servlet status": "workers-used-up",
    "java.lang.IllegalArgumentException: Could not resolve placeholder 'pay.url' in value \"${pay.url}\"": "settings-refused",
    # Go, Rust, .NET, Ruby, PHP
    "[pool www] server reached pm.max_children setting (5), consider raising it": "workers-used-up",
    "ERROR: failed to load configuration file '/etc/php/8.2/fpm/php-fpm.conf'": "settings-refused",
    "write /data/orders.wal: no space left on device": "disk-full",
    'Get "https://api.pay.example/v1": x509: certificate has expired or is not yet valid: current time 2026-05-27T01:50:36Z is after 2026-05-01T00:00:00Z': "certificate-expired",
    "http: TLS handshake error from 10.0.0.7:51234: remote error: tls: expired certificate": "certificate-expired",
    "dial tcp: lookup api.pay.example on 10.96.0.10:53: no such host": "name-not-resolved",
    "open /etc/shop/key.pem: permission denied": "permission-denied",
    'Post "https://api.pay.example/v1": unexpected status code 503': "dependency-fails",
    'Error: Os { code: 28, kind: StorageFull, message: "No space left on device" }': "disk-full",
    "reqwest::Error: HTTP status server error (503 Service Unavailable) for url (https://api.pay.example/v1)": "dependency-fails",
    "error sending request: invalid peer certificate: Expired": "certificate-expired",
    "System.IO.IOException: There is not enough space on the disk. : '/data/orders'": "disk-full",
    "System.Net.Http.HttpRequestException: Response status code does not indicate success: 500 (Internal Server Error).": "dependency-fails",
    "Faraday::ServerError: the server responded with status 503": "dependency-fails",
    "Server error: `POST https://api.pay.example/v1` resulted in a `500 Internal Server Error` response": "dependency-fails",
    # Databases, brokers, proxies
    'nginx: [emerg] unknown directive "proxy_pas" in /etc/nginx/conf.d/shop.conf:12': "settings-refused",
    'nginx: [emerg] invalid value "of" in "gzip" directive, it must be "on" or "off" in /etc/nginx/nginx.conf:3': "settings-refused",
    "nginx: configuration file /etc/nginx/nginx.conf test failed": "settings-refused",
    "AH00526: Syntax error on line 12 of /etc/apache2/sites-enabled/shop.conf:": "settings-refused",
    "server reached MaxRequestWorkers setting, consider raising the MaxRequestWorkers setting": "workers-used-up",
    "[ALERT]    (1) : config : Fatal errors found in configuration.": "settings-refused",
    'FATAL:  invalid value for parameter "shared_buffers": "lots"': "settings-refused",
    'FATAL:  configuration file "/etc/postgresql/15/main/postgresql.conf" contains errors': "settings-refused",
    "[ERROR] /usr/sbin/mariadbd: unknown variable 'max_conections=10'": "settings-refused",
    "*** FATAL CONFIG FILE ERROR (Redis 7.0.15) ***": "settings-refused",
    'ts=2026-05-27T01:50:36Z level=error msg="Error loading config (--config.file=prometheus.yml)" err="yaml: line 3"': "settings-refused",
    'FATAL:  password authentication failed for user "shop"': "credential-refused",
    "FATAL:  Passwort-Authentifizierung für Benutzer »shop« fehlgeschlagen": "credential-refused",
    'ERROR:  could not extend file "base/16384/16433": No space left on device': "disk-full",
    "ERROR 1045 (28000): Access denied for user 'shop'@'10.0.0.7' (using password: YES)": "credential-refused",
    "ERROR 1044 (42000): Access denied for user 'shop'@'%' to database 'orders'": "rights-refused",
    "ERROR 1114 (HY000): The table 'orders' is full": "disk-full",
    "mysqld: Disk is full writing '/var/lib/mysql/tmp/#sql_41a0_0.MAD' (Errcode: 28 \"No space left on device\"). Waiting for someone to free space...": "disk-full",
    "MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk. Commands that may modify the data set are disabled": "data-not-saved",
    "WRONGPASS invalid username-password pair or user is disabled.": "credential-refused",
    "NOAUTH Authentication required.": "credential-refused",
    "not authorized on shop to execute command { find: \"orders\" }": "rights-refused",
    "flood stage disk watermark [95%] exceeded on [x9][node-1][/data] free: 1.9gb[4.1%], all indices on this node will be marked read-only": "disk-full",
    "index [orders] blocked by: [TOO_MANY_REQUESTS/12/disk usage exceeded flood-stage watermark, index has read-only-allow-delete block];": "disk-full",
    'Bulk item failed: {"type":"cluster_block_exception","reason":"index [orders] blocked by: [FORBIDDEN/12/index read-only / allow delete (api)];"}': "disk-full",
    "disk resource limit alarm set on node rabbit@mq-1.": "disk-full",
    "ACCESS_REFUSED - Login was refused using authentication mechanism PLAIN.": "credential-refused",
    'oauth2: "invalid_client" "Client authentication failed" {"error":"invalid_client"}': "credential-refused",
    "service account token has expired": "credential-refused",
    "POST https://api.pay.example/v1/charges: 401 token expired": "call-unauthorized",
    '7#7: *1 open() "/srv/www/index.html" failed (13: Permission denied), client: 10.0.0.7': "permission-denied",
    'host not found in upstream "api.pay.example" in /etc/nginx/nginx.conf:12': "name-not-resolved",
    "ORA-28001: the password has expired": "credential-refused",
    "Enterprise license has expired, refusing writes": "license-expired",
    "blk_update_request: I/O error, dev sda, sector 8812": "disk-broken",
    # Hand-written application messages
    "disk is full": "disk-full",
    "payment provider answered 500": "dependency-fails",
    "billing API returned HTTP 503": "dependency-fails",
    "cannot fetch rates: 502 Bad Gateway from https://rates.example/eur": "dependency-fails",
    "https://rates.example/eur returned 500": "dependency-fails",
    "GET https://rates.example/eur: 500 Internal Server Error": "dependency-fails",
    "charge failed: 503 Service Unavailable (https://api.pay.example/v1)": "dependency-fails",
    "failed to charge: status 500 from api.pay.example": "dependency-fails",
    "/dev/sda1 is full": "disk-full",
    "ERROR:  permission denied to create database": "rights-refused",
    "dial unix /var/run/docker.sock: connect: permission denied": "permission-denied",
    "java.io.FileNotFoundException: /data/orders.json (Permission denied)": "permission-denied",
    "<Error><Code>AccessDenied</Code><Message>Access Denied</Message></Error>": "permission-denied",
    "pymongo.errors.OperationFailure: Authentication failed., full error: {'ok': 0.0}": "credential-refused",
    "oauth2: token expired and refresh token is not set": "credential-refused",
    "An error occurred (ExpiredTokenException) when calling the GetObject operation: token is stale": "credential-refused",
    "operation error S3: PutObject, https response error StatusCode: 400, api error ExpiredToken: The provided token has expired.": "credential-refused",
    "cannot read rates: https://rates.example/eur answered 401: API key has expired": "call-unauthorized",
    'OIDC token validation failed error="invalid_client"': "credential-refused",
    'Internal error occurred: failed calling webhook "webhook.cert-manager.io": failed to call webhook: Post "https://cert-manager-webhook.cert-manager.svc:443/mutate?timeout=10s": x509: certificate has expired or is not yet valid: current time 2026-05-27T01:50:36Z is after 2026-05-01T00:00:00Z': "certificate-expired",
    "disk alert: partition is full, the problem could not be resolved": "disk-full",
    "requests.exceptions.HTTPError: 500 Server Error: Internal Server Error for url: https://api.pay.example/alerts/resolved": "dependency-fails",
    "can no longer write: No space left on device": "disk-full",
    # Causes that a restart fixes
    "MemoryError": "memory-used-up",
    # One message with several causes. The rest of the line shows which one applies.
    'ERROR:  could not resize shared memory segment "/PostgreSQL.1136341" to 16777216 bytes: No space left on device': "shared-memory-full",
    "OSError: [Errno 28] No space left on device: '/dev/shm/psm_21467_46075'": "shared-memory-full",
    "RuntimeError: unable to write to file </torch_18692_1954506624_0>: No space left on device (28)": "shared-memory-full",
    "RuntimeError: DataLoader worker (pid 12) is killed by signal: Bus error. It is possible that dataloader's workers are out of shared memory. insufficient shared memory": "shared-memory-full",
    "touch /data/a: No space left on device (no free inodes)": "inodes-used-up",
    "/dev/sda1 is out of inodes": "inodes-used-up",
    "runc create failed: unable to start container process: unable to join session keyring: unable to create session key: disk quota exceeded": "kernel-limit",
    "crun: create keyring `4f2a`: Disk quota exceeded": "kernel-limit",
    "mkdir /sys/fs/cgroup/memory/docker/406cfca0c0a5: no space left on device": "kernel-limit",
    "bwrap: Creating new namespace failed: No space left on device": "kernel-limit",
    "FATAL:  could not create semaphores: No space left on device": "kernel-limit",
    "(28)No space left on device: AH00023: Couldn't create the ssl-cache mutex": "kernel-limit",
    "x509: certificate has expired or is not yet valid: current time 2020-01-01T00:00:41Z is before 2026-11-02T00:00:00Z": "clock-wrong",
    "x509: certificate has expired or is not yet valid": "certificate-out-of-time",
    "The remote certificate is invalid because of errors in the certificate chain: NotTimeValid": "certificate-out-of-time",
    "curl: (60) SSL certificate problem: certificate is not yet valid": "clock-wrong",
    "Error: certificate is not yet valid { code: 'CERT_NOT_YET_VALID' }": "clock-wrong",
    "invalid peer certificate: NotValidYet": "clock-wrong",
    "An error occurred (SignatureDoesNotMatch) when calling the GetCallerIdentity operation: Signature expired: 20220127T001427Z is now earlier than 20220127T014428Z (20220127T015928Z - 15 min.)": "clock-wrong",
    "java.lang.OutOfMemoryError: unable to create native thread: possibly out of memory or process/resource limits reached": "threads-used-up",
    "RuntimeError: can't start new thread": "threads-used-up",
    "OSError: [Errno 30] Read-only file system: '/data/orders.db'": "read-only",
    "touch: cannot touch '/data/a': Read-only file system": "read-only",
    "Can't save in background: fork: Cannot allocate memory": "data-not-saved",
    "FATAL:  could not map anonymous shared memory: Cannot allocate memory": "shared-memory-full",
    "invalid_grant: Invalid JWT: Token must be a short-lived token (60 minutes) and in a reasonable timeframe.": "clock-wrong",
    "the clock difference against peer 8211f1d0f64f3269 is too high [2.1s > 1s]": "clock-wrong",
    "java.lang.OutOfMemoryError: Java heap space": "memory-used-up",
    "FATAL ERROR: Reached heap limit Allocation failed - JavaScript heap out of memory": "memory-used-up",
    "OSError: [Errno 12] Cannot allocate memory": "memory-used-up",
    "OSError: [Errno 24] Too many open files": "files-used-up",
    "accept4: too many open files": "files-used-up",
    # Codes
    "getaddrinfo EAI_AGAIN api.pay.example": "resolver-fails",
    "Temporary failure in name resolution": "resolver-fails",
    "java.net.UnknownHostException: api.pay.example: Temporary failure in name resolution": "resolver-fails",
    'could not translate host name "db" to address: Temporary failure in name resolution': "resolver-fails",
    "You exceeded your current quota. Quota exceeded for metric: requests, GenerateRequestsPerMinutePerProject. Please retry in 21.4s.": "rate-limited",
    "lookup api.pay.example on 10.0.0.2:53: read udp 10.0.0.7:4711->10.0.0.2:53: i/o timeout": "resolver-fails",
    "System.Net.Http.HttpRequestException: Resource temporarily unavailable (api.pay.example:443)": "resolver-fails",
    "socket.gaierror: [Errno -3] Try again": "resolver-fails",
    'Get "https://api.pay.example/v1": tls: failed to verify certificate: x509: certificate signed by unknown authority': "certificate-untrusted",
    "Error [ERR_TLS_CERT_ALTNAME_INVALID]: Hostname/IP does not match certificate's altnames": "certificate-untrusted",
    "System.Net.Http.HttpRequestException: Response status code does not indicate success: 429 (Too Many Requests).": "rate-limited",
    "Client error: `POST https://api.pay.example/v1` resulted in a `403 Forbidden` response": "call-forbidden",
    "payment API returned HTTP 401": "call-unauthorized",
    "AxiosError: Request failed with status code 402": "quota-used-up",
    "FEHLER: Spalte »vat« existiert nicht (SQLSTATE 42703)": "schema-mismatch",
    "Npgsql.PostgresException (0x80004005): 25006: kann INSERT nicht ausführen": "database-read-only",
    "psycopg.errors.UndefinedTable: la relation orders n'existe pas": "schema-mismatch",
    "PG::ReadOnlySqlTransaction: FEHLER": "database-read-only",
    "Error 1054 (42S22): Unbekanntes Tabellenfeld": "schema-mismatch",
    "SQLSTATE[HY000] [1040] Zu viele Verbindungen": "connections-used-up",
    "{file_error,\"/var/lib/rabbitmq/q\",enospc}": "disk-full",
    "** (File.Error) could not write: :enospc": "disk-full",
    "write /data/a: ENOSPC": "disk-full",
    "query failed { severity: 'ERROR', code: '25006' }": "database-read-only",
    "Raw query failed. Code: `42703`. Message: `nein`": "schema-mismatch",
    "ERROR:  column o.vat does not exist": "schema-mismatch",
    'FATAL:  too many connections for role "shop"': "connections-used-up",
    "curl: (22) The requested URL returned error: 401": "call-unauthorized",
    "curl: (60) SSL: certificate subject name 'a.test' does not match target host name": "certificate-untrusted",
    "Error: HTTP error! status: 429": "rate-limited",
    'level=error msg="query failed" code=25006': "database-read-only",
    "db error code: '53300'": "connections-used-up",
    "https://rates.example/eur returned HTTP/1.1 503": "dependency-fails",
    "payment failed with 503 from https://rates.example/eur": "dependency-fails",
    "got 503 from https://rates.example/eur": "dependency-fails",
    "READONLY You can't write against a read only replica.": "database-read-only",
    'FATAL:  pg_hba.conf rejects connection for host "10.0.0.7", user "shop", database "shop", no encryption': "rights-refused",
    "OSError: [Errno 30] Das Dateisystem ist nur lesbar": "read-only",  # codespell:ignore ist
    # Locks
    "sqlite3.OperationalError: database is locked": "locked",
    "ERROR:  canceling statement due to lock timeout": "locked",
    "ERROR 1205 (HY000): Lock wait timeout exceeded; try restarting transaction": "locked",
    "E: Could not get lock /var/lib/dpkg/lock-frontend. It is held by process 4711 (apt)": "locked",
    "IO error: While lock file: /data/LOCK: Resource temporarily unavailable": "locked",
    'FATAL:  lock file "postmaster.pid" already exists': "locked",
}  # fmt: skip

QUIET = (
    # Mistakes by a service's users, and the service's own responses
    "login failed for user 4711: invalid password",
    "Login failed for user 'ann'.",
    "401 GET /account",
    "Failed password for invalid user admin from 10.0.0.7 port 51234 ssh2",
    "user 4711: permission denied for document 9",
    "org.springframework.security.access.AccessDeniedException: Access is denied",
    "TokenExpiredError: jwt expired",
    "token expired for session 8812",
    "access token expired for customer 4711",
    "refresh token of user 4711 has expired",
    "session expired",
    "authentication failed for customer 12",
    "driving license expired for customer 12",
    "the card has expired",
    "client SSL certificate verify error: (10:certificate has expired) while reading client request headers",
    "upload refused: quota exceeded for customer 12",
    '10.0.0.7 - - [27/May/2026:01:50:36 +0000] "GET /price HTTP/1.1" 500 12',
    '10.0.0.7 - - [27/May/2026:01:50:36 +0000] "GET /price HTTP/1.1" 500 12 "https://shop.example/cart" "Mozilla/5.0"',
    "GET /price 500 12 ms",
    "request GET /price returned 500 in 12 ms",
    "POST /orders responded with 503",
    "[GIN] 2026/05/27 - 01:50:36 | 500 | 1.2ms | 10.0.0.7 | GET \"/price\"",
    "method=GET url=http://shop.example/price status=500 duration=3ms",
    "Internal Server Error: /price",
    "Exception on /price [GET]",
    'type="LOGIN_ERROR", realmId="shop", clientId="web", userId="null", ipAddress="203.0.113.9", error="invalid_client_credentials"',
    "type=CLIENT_LOGIN_ERROR, realmId=shop, clientId=web, ipAddress=203.0.113.9, error=invalid_client",
    "authlib.jose.errors.ExpiredTokenError: expired_token: The token is expired",
    "ExpiredTokenException: Token has expired",
    "JWT rejected for GET https://shop.example/api/orders: token expired",
    "request of customer 42: api key expired",
    "rest_framework.exceptions.AuthenticationFailed: API key has expired",
    "Unable to authenticate the request: [invalid bearer token, service account token has expired]",
    "Error #01: square/go-jose/jwt: validation failed, token is expired (exp)",
    "Token verification failed: Receipt token has expired",
    # Problems that have ended
    "Disk full alarm cleared: /dev/sda1 is no longer full",
    "Logging disk is no longer full; access logging to local log directory resumed.",
    "releasing read-only-allow-delete block on indices: [[orders]]",
    "[RESOLVED] partition full on db-1",
    "flood stage disk watermark [95%] no longer exceeded on node-1, removing read-only-allow-delete from all indices",
    "alert DiskFull (disk is full on db-1) was resolved after 12 minutes",
    # Failures at customer-supplied URLs
    "Webhook to https://customer.example/hook failed: certificate has expired",
    "webhook delivery failed: getaddrinfo ENOTFOUND customer.example",
    "Webhook delivery failed permanently: id=7 url=https://customer.example/in attempts=5 status=503 error=https://customer.example/in answered 503",
    "[Notification] Webhook delivery failed: [Errno -2] Name or service not known",
    "recent_deliveries: webhooks/3: certificate verify failed (certificate has expired)",
    "callback_url https://merchant.example/paid: 500 Internal Server Error",
    "cannot reach the customer's endpoint: no such host",
    # Problems that end by themselves or after a restart
    "connect ECONNREFUSED 10.0.0.3:5432",
    "connection refused",
    "timeout of 5000ms exceeded",
    "context deadline exceeded",
    "429 Too Many Requests",
    "Quota exceeded for quota metric 'Queries' and limit 'Queries per minute' of service 'sheets.googleapis.com'",
    "accept: Too many open files in system",
    "Error: ENOSPC: System limit for number of file watchers reached, watch '/app'",
    "inotify_add_watch: no space left on device",
    "request to https://api.pay.example failed with 503, retry 2 succeeded",
    "HTTP 503 from https://api.pay.example, succeeded after 3 attempts",
    "failed to create fsnotify watcher: too many open files",
    "Error: ENOSPC: no space left on device, watch '/app/src'",
    "http: TLS handshake error from 203.0.113.9:51234: tls: failed to verify certificate: x509: certificate has expired or is not yet valid: current time 2026-05-27T01:50:36Z is after 2026-05-01T00:00:00Z",
    "tail: cannot watch '/var/log/shop': No space left on device",
    "blk_update_request: I/O error, dev fd0, sector 0 op 0x0:(READ) flags 0x0 phys_seg 1 prio class 0",
    "java.util.concurrent.RejectedExecutionException: Task rejected from java.util.concurrent.ThreadPoolExecutor@1f[Terminated, pool size = 0, active threads = 0]",
    "delivery to ann@shop.example failed: 452 4.2.2 mailbox full: Disk quota exceeded",
    "client SSL certificate verify error: (9:certificate is not yet valid) while reading client request headers",
    # Healthy or unrelated messages
    "disk usage 40 %",
    "disk is not full",
    "certificate will expire in 20 days",
    "license expires in 30 days",
    "requests.exceptions.HTTPError: 404 Client Error: Not Found for url: https://api.pay.example/v1/cards/7",
    "Request failed with status code 404",
    "query returned 512 rows",
    "query returned 500 rows",
    "worker 512 returned",
    "the order was returned",
    "customer returned 500 for refund",
    "order 500 returned from warehouse",
    'user "bob" tried to open /admin: permission denied',
    "failed to open document 9 for user 7: permission denied",
    "rpc error: code = PermissionDenied desc = caller does not have permission",
    "token expired",
    "KeyError: 'no space left on device'",
    "deadlock detected",
    "account 4711 is locked",
    "fork: retry: Resource temporarily unavailable",
    # Numbers and words that only look like a code
    "login returned 401",
    "client 10.0.0.7 was answered with 429",
    "request errored [Error: failed with status code 500]",
    "payment declined, code: 42704",
    "edge error 1040 for zone 7",
    "shop.errors.InvalidCoupon: 28000 is too high",
    "ERROR: new row violates row-level security policy for table orders (SQLSTATE 42501)",
    "ERROR 1290 (HY000): The MySQL server is running with the --secure-file-priv option",
    "using a self-signed certificate",
    "Webhook to https://customer.example/hook returned 401",
    "unknown postal code: 25006",
    "invalid zip code: '53100'",
    "query for promo code=53100 failed",
    "db lookup failed for product code 42501",
    "payment declined, code: 53100",
    "error 1045: card declined",
    "mount: unknown filesystem type erofs",
    "could not ship order 503 for https://shop.example/x",
    "timeout after 500 ms calling https://api.pay.example",
    "read 502 bytes from https://api.pay.example",
    "12:00:01,503 feeds.py:504 bad feed from https://news.example/rss",
    "https://api.pay.example/items failed after 503.2 ms",
    "https://api.pay.example/items error at line 401, column 3",
    "GET https://api.pay.example/items failed for order 429.",
    "https://api.pay.example/items: 500 items skipped",
    "refund returned 500.00 EUR",
    "os.system returned 512",
    "websocket: too many connections from 203.0.113.9",
    "table 12 doesn't exist",
    "ValueError: column price does not exist in the uploaded CSV",
    "import: unknown column price in header row",
    "gift certificate has expired",
    "your password has expired",
    # User input
    "Not Found: /docs/errors/ENOSPC",
    "Not Found: /no space left on device",
    "Internal Server Error: /blog/MemoryError",
    "failed to render /tags/EROFS",
    "GET /search?q=SQLITE_BUSY 500 12ms",
    "script not found or unable to stat, referer: https://forum.example/t/insufficient_quota",
    "login failed for user=emfile",
    "order failed for EROFS@shop.example",
    'comment: "no space left"',
    'review refused, comment: "no space left on device"',
    "user's note 'disk is full' was too long",
    r'note "he said \"disk is full\" to me" refused',
    'search for "password authentication failed for user" found nothing',
    "",
)  # fmt: skip


@pytest.mark.parametrize("line", CAUSE_BY_LINE)
def test_a_line_yields_its_known_cause(line: str) -> None:
    assert cause_in(line) == CAUSE_BY_LINE[line]


@pytest.mark.parametrize("line", QUIET)
def test_other_lines_yield_no_cause(line: str) -> None:
    assert cause_in(line) == ""


def _lines(message: str) -> dict[str, tuple[LogFormat, bytes]]:
    """Return ``message`` as loggers in several languages would format it."""
    at = "2026-05-27T01:50:36.912Z"
    objects = {
        "python": {"levelname": "ERROR", "message": "cannot save", "exc_info": message},
        "zap": {"level": "error", "ts": 1.7e9, "msg": "cannot save", "error": message},
        "pino": {"level": 50, "msg": "cannot save", "err": {"type": "Error", "message": message}},
        "ecs": {"log.level": "error", "message": "cannot save", "error.message": message},
        "tracing": {"timestamp": at, "level": "ERROR", "fields": {"message": message}},
        "dotnet": {"Timestamp": at, "LogLevel": "Error", "Message": "no", "Exception": message},
    }
    lines = {name: (LogFormat.JSON, json.dumps(made).encode()) for name, made in objects.items()}
    wrapped = {"log": json.dumps(objects["zap"]) + "\n", "stream": "stderr", "time": at}
    lines["docker"] = LogFormat.JSON, json.dumps(wrapped).encode()
    lines["kubernetes"] = LogFormat.PLAIN, f"{at} stderr F {json.dumps(objects['zap'])}".encode()
    lines["logrus"] = (
        LogFormat.PLAIN,
        f'time="{at}" level=error msg="cannot save" component=store error={json.dumps(message, ensure_ascii=False)}'.encode(),
    )
    lines["plain"] = LogFormat.PLAIN, f"{at} ERROR {message}".encode()
    lines["systemd"] = (
        LogFormat.JOURNALD,
        json.dumps({"MESSAGE": f"ERROR: {message}", "PRIORITY": "6"}).encode(),
    )
    return lines  # fmt: skip


@pytest.mark.parametrize("logger", _lines(""))
def test_the_cause_is_detected_in_every_loggers_format(logger: str) -> None:
    for message in (*CAUSE_BY_LINE, *QUIET[:-1]):
        form, line = _lines(message)[logger]
        record = read(line, form, "orders", 1.0)
        assert record is not None
        counter = TemplateCounter()
        counter.add(record.severity, record.body)

        ((severity, template),) = counter.take()

        assert severity == "error", line
        assert counter.cause_of(template) == CAUSE_BY_LINE.get(message, ""), line


BLAMED = {
    "500 Server Error: Internal Server Error for url: https://api.pay.example/v1/charges": "api.pay.example",
    "502 from http://user@Payments:8080/charge": "payments",
    "unexpected status 503 from http://[fd00::7]:80/": "fd00::7",
    "Error: getaddrinfo ENOTFOUND payments": "payments",
    "dial tcp: lookup payments.shop.svc on 10.96.0.10:53: no such host": "payments.shop.svc",
    "java.net.UnknownHostException: payments": "payments",
    'could not translate host name "payments" to address: Name or service not known': "payments",
    "HTTPSConnectionPool(host='payments', port=443): Max retries exceeded": "payments",
    "curl: (6) Could not resolve host: payments": "payments",
    "call to payments failed: 500": "payments",
    "payments answered 503": "payments",
    "tax provider rates.example answered 503": "rates.example",
    "cannot charge: status 500 from rates.example": "rates.example",
    "Request failed with status code 500": "",
    "": "",
}  # fmt: skip


@pytest.mark.parametrize("line", BLAMED)
def test_the_failing_dependency_is_extracted_from_a_line(line: str) -> None:
    assert dependency_in(line) == BLAMED[line]


def test_every_cause_has_a_human_readable_description() -> None:
    assert {*CAUSE_BY_LINE.values(), *TLS_CAUSES.values()} == set(CAUSES)
    for cause in CAUSES.values():
        assert cause.name
        assert cause.remedy
        assert not cause.remedy.endswith(".")


def _odd_lines(rng: random.Random) -> list[str]:
    """Return random lines built from pattern keywords, quotes and long repetitions."""
    words = [word for line in (*CAUSE_BY_LINE, *QUIET) for word in line.split()]
    odd = [
        '"',
        "'",
        "\\",
        '\\"',
        "://",
        " ",
        "\x00",
        "\ud800",
        "İ",
        "error=",
        "500",
        "{",
        "\n",
        "a",
    ]
    pieces = (*words, *odd, " ")
    mixed = ["".join(rng.choice(pieces) for _ in range(rng.randint(1, 900))) for _ in range(150)]
    return mixed + [(word * 9_000)[:9_000] for word in (*odd, *rng.sample(words, 40))]


def test_no_line_raises_or_takes_long() -> None:
    lines = _odd_lines(random.Random(7))
    measured = partial(timeit.repeat, timer=time.process_time, number=1)
    counting = min(measured("sum(range(100_000))", repeat=5))

    for line in lines:
        assert cause_in(line) in ("", *CAUSES)
        assert len(dependency_in(line)) <= 253
        took = min(measured(partial(cause_in, line), repeat=3))
        assert took < 10 * counting, line[:200]
