"""The severity and cause detected in typical log lines from many programs."""

import pytest

from engine.observe.telemetry.adapters.log_lines import LogFormat, LogReader, read
from engine.observe.telemetry.logs import TemplateCounter

LINES = r"""
error dependency-fails ERROR request to https://api.pay.example/v1 failed with 503
error dependency-fails ERROR got 502 for https://api.pay.example/v1
error name-not-resolved Caused by: java.net.UnknownHostException: payments
error connections-used-up ERROR Too many open connections
error disk-full OSError: [Errno 28]: '/srv/shop/orders.db'
error clock-wrong google.auth.exceptions.InvalidValue: Token used too early, 1742968216 < 1742968218. Check that your computer's clock is set correctly.
error clock-wrong Caused by: javax.security.auth.login.LoginException: Clock skew too great (37)
error clock-wrong Error: TLS: The certificate validity starts in the future
error credential-refused Caused by: com.mongodb.MongoSecurityException: Exception authenticating MongoCredential{mechanism=SCRAM-SHA-1, userName='shop', source='shop', password=<hidden>, mechanismProperties=<hidden>}
error credential-refused botocore.exceptions.ClientError: An error occurred (UnrecognizedClientException) when calling the GetFunction operation: The security token included in the request is invalid.
error credential-refused botocore.exceptions.ClientError: An error occurred (InvalidClientTokenId) when calling the GetCallerIdentity operation: The security token included in the request is invalid.
error credential-refused botocore.exceptions.ClientError: An error occurred (SignatureDoesNotMatch) when calling the ListBuckets operation: The request signature we calculated does not match the signature you provided. Check your key and signing method.
error quota-used-up openai.error.RateLimitError: You exceeded your current quota, please check your plan and billing details.
error certificate-out-of-time tls: certificate is expired or not yet valid
error credential-refused Microsoft.Data.SqlClient.SqlException (0x80131904): Login failed for user 'shop'.
warning memory-used-up orders.service: Failed with result 'oom-kill'.
error quota-used-up smtplib.SMTPDataError: (454, b'Throttling failure: Daily message quota exceeded.')
error quota-used-up botocore.errorfactory.ServiceQuotaExceededException: An error occurred (ServiceQuotaExceededException) when calling the CreateAgent operation: maxAgents limit exceeded
error rights-refused ERROR failed to list: pods is forbidden: User "system:serviceaccount:shop:orders" cannot list resource "pods" in API group ""
error rights-refused ERROR 1142 (42000): SELECT command denied to user 'shop'@'10.0.0.7' for table 'orders'
critical rights-refused 2026-12-22 07:12:01.123 UTC [71] FATAL:  no pg_hba.conf entry for host "10.0.0.7", user "shop", database "shop", no encryption
error certificate-expired Error: invalid peer certificate: certificate expired: verification time 1766387521 (UNIX), but certificate is not valid after 1766000000 (387521 seconds ago)
error certificate-expired 07:12:01.123 [error] TLS :client: In state :certify at ssl_handshake.erl:2111 generated CLIENT ALERT: Fatal - Certificate Expired
error certificate-expired 2026/12/22 07:12:01 Get "https://api.example/v1": tls: failed to verify certificate: x509: certificate has expired or is not yet valid: current time 2026-12-22T07:12:01Z is after 2026-12-01T00:00:00Z
error certificate-expired curl: (60) SSL certificate problem: certificate has expired
error certificate-expired x509: certificate has expired or is not yet valid: current time 2026-12-22T07:12:01Z is after 2026-12-01T00:00:00Z
error certificate-out-of-time System.Security.Authentication.AuthenticationException: The remote certificate is invalid because of errors in the certificate chain: NotTimeValid
error clock-wrong Error: certificate is not yet valid { code: 'CERT_NOT_YET_VALID' }
error clock-wrong Caused by: java.security.cert.CertificateNotYetValidException: NotBefore: Tue Dec 29 00:00:00 UTC 2026
error clock-wrong OpenSSL::SSL::SSLError: SSL_connect returned=1 errno=0 peeraddr=10.0.0.3:443 state=error: certificate verify failed (certificate is not yet valid)
error clock-wrong Error: invalid peer certificate: certificate not valid yet: verification time 1766387521 (UNIX), but certificate is not valid before 1766487521 (100000 seconds in future)
error clock-wrong curl: (60) SSL certificate problem: certificate is not yet valid
critical connections-used-up 2026-12-22 07:12:01.123 UTC [71] FATAL:  sorry, too many clients already
critical connections-used-up 2026-12-22 07:12:01.123 UTC [71] FATAL:  remaining connection slots are reserved for roles with the SUPERUSER attribute
critical connections-used-up 2026-12-22 07:12:01.123 UTC [71] FATAL:  too many connections for role "shop"
error connections-used-up ERROR 1040 (HY000): Too many connections
error connections-used-up PHP Fatal error:  Uncaught PDOException: SQLSTATE[HY000] [1040] Too many connections in /srv/db.php:12
error connections-used-up 2026-12-22 07:12:01,123 ERROR [http-nio-8080-exec-3] com.acme.Orders - com.mysql.cj.jdbc.exceptions.MySQLNonTransientConnectionException: Data source rejected establishment of connection,  message from server: "Too many connections"
error connections-used-up java.sql.SQLTransientConnectionException: HikariPool-1 - Connection is not available, request timed out after 30000ms (total=10, active=10, idle=0, waiting=23)
error connections-used-up Error: timeout exceeded when trying to connect
error connections-used-up SqlError: (conn=-1, no: 45028, SQLState: HY000) pool timeout: failed to retrieve a connection from pool after 10001ms
error connections-used-up ERROR cannot read the session: redis: connection pool timeout
error connections-used-up sqlalchemy.exc.TimeoutError: QueuePool limit of size 5 overflow 10 reached, connection timed out, timeout 30.00 (Background on this error at: https://sqlalche.me/e/20/3o7r)
error connections-used-up System.InvalidOperationException: Timeout expired.  The timeout period elapsed prior to obtaining a connection from the pool.  This may have occurred because all pooled connections were in use and max pool size was reached.
error connections-used-up Npgsql.NpgsqlException (0x80004005): The connection pool has been exhausted, either raise 'Max Pool Size' (currently 100) or 'Timeout' (currently 15 seconds) in your connection string.
error connections-used-up psycopg2.pool.PoolError: connection pool exhausted
error connections-used-up 07:12:01.123 [error] ** (DBConnection.ConnectionError) connection not available and request was dropped from queue after 2950ms. This means requests are coming in and your connection pool cannot serve them fast enough.
error connections-used-up ActiveRecord::ConnectionTimeoutError: could not obtain a connection from the pool within 5.000 seconds (waited 5.002 seconds); all pooled connections were in use
error connections-used-up Error: Timed out fetching a new connection from the connection pool. More info: http://pris.ly/d/connection-pool (Current connection pool timeout: 10, connection limit: 5)
error connections-used-up KnexTimeoutError: Knex: Timeout acquiring a connection. The pool is probably full. Are you missing a .transacting(trx) call?
error connections-used-up org.apache.tomcat.jdbc.pool.PoolExhaustedException: [http-nio-8080-exec-4] Timeout: Pool empty. Unable to fetch a connection in 30 seconds, none available[size:100; busy:100; idle:0; lastwait:30000].
error connections-used-up redis.exceptions.ConnectionError: max number of clients reached
error connections-used-up ORA-00020: maximum number of processes (150) exceeded
error connections-used-up psycopg_pool.PoolTimeout: couldn't get a connection after 30.00 sec
error connections-used-up Error: pool timed out while waiting for an open connection
error connections-used-up org.apache.http.conn.ConnectionPoolTimeoutException: Timeout waiting for connection from pool
error connections-used-up pymongo.errors.WaitQueueTimeoutError: Timed out while checking out a connection from connection pool. maxPoolSize: 100, timeout: 5.0
error connections-used-up 2026-12-22 07:12:01.123 UTC [12] ERROR C-0x55: shop/shop@10.0.0.9:4431 pooler error: no more connections allowed (max_client_conn)
error connections-used-up SequelizeConnectionAcquireTimeoutError [SequelizeConnectionAcquireTimeoutError]: Operation timeout
error connections-used-up com.mysql.jdbc.exceptions.jdbc4.MySQLSyntaxErrorException: User shop already has more than 'max_user_connections' active connections
error connections-used-up java.sql.SQLException: An attempt by a client to checkout a Connection has timed out.
error connections-used-up io.lettuce.core.RedisException: Cannot retrieve initial cluster partitions: ERR max number of clients reached
error connections-used-up pq: remaining connection slots are reserved for non-replication superuser connections
error connections-used-up Error: r2d2: timed out waiting for connection
error connections-used-up jakarta.persistence.PersistenceException: org.hibernate.exception.JDBCConnectionException: Unable to acquire JDBC Connection [orders-pool - Connection is not available, request timed out after 30001ms.]
error connections-used-up HikariPool-1 - Connection is not available, request timed out after 30000ms.
error connections-used-up pgbouncer: ERROR: query_wait_timeout: sorry, too many clients already
error credential-refused java.sql.SQLException: ORA-01017: invalid username/password; logon denied
error credential-refused ORA-28001: the password has expired
error data-damaged InnoDB: Database page corruption on disk or a failed file read of page [page id: space=3, page number=4]
error data-not-saved MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk. Commands that may modify the data set are disabled
error database-full ORA-01653: unable to extend table SHOP.ORDERS by 128 in tablespace USERS
error database-full ORA-01654: unable to extend index SHOP.ORDERS_PK by 8 in tablespace INDX
error database-full java.sql.SQLException: ORA-00257: archiver error. Connect internal only, until freed.
error database-full Microsoft.Data.SqlClient.SqlException (0x80131904): The transaction log for database 'shop' is full due to 'LOG_BACKUP'.
error database-full Could not allocate space for object 'dbo.orders'.'PK_orders' in database 'shop' because the 'PRIMARY' filegroup is full. Create disk space by deleting unneeded files.
error database-full SQL0964C  The transaction log for the database is full.  SQLSTATE=57011
error database-full 2026-12-22 07:12:01.12 spid51      The transaction log for database 'shop' is full due to 'ACTIVE_TRANSACTION'.
error database-full SQLSTATE[42S02]: ORA-01652: unable to extend temp segment by 128 in tablespace TEMP
error database-full ORA-30036: unable to extend segment by 8 in undo tablespace 'UNDOTBS1'
error database-full com.microsoft.sqlserver.jdbc.SQLServerException: Could not allocate a new page for database 'tempdb' because the 'PRIMARY' filegroup is full due to lack of storage space or database files reaching the maximum allowed size.
error database-full ORA-01653: unable to extend table "SHOP"."ORDERS" by 8192 in tablespace "USERS"
error disk-full ERROR 1114 (HY000): The table 'orders' is full
error disk-full 2026-12-22T07:12:01.123456Z 12 [ERROR] [MY-000035] [Server] Disk is full writing './binlog.000123' (OS errno 28 - No space left on device). Waiting for someone to free space... Retry in 60 secs.
critical disk-full 2026-12-22 07:12:01 UTC [71] PANIC:  could not write to file "pg_wal/xlogtemp.71": No space left on device
warning disk-full [2026-12-22T07:12:01,123][WARN ][o.e.c.r.a.DiskThresholdMonitor] [node-1] flood stage disk watermark [95%] exceeded on [aB3][node-1][/data] free: 1gb[2%], all indices on this node will be marked read-only
error disk-full elasticsearch.exceptions.AuthorizationException: AuthorizationException(403, 'cluster_block_exception', 'index [orders] blocked by: [FORBIDDEN/12/index read-only / allow delete (api)];')
error disk-full ElasticsearchStatusException[Elasticsearch exception [type=cluster_block_exception, reason=index [orders] blocked by: [TOO_MANY_REQUESTS/12/disk usage exceeded flood-stage watermark, index has read-only-allow-delete block];]]
warning disk-full 2026-12-22 07:12:01.123456+00:00 [warning] <0.451.0> disk resource limit alarm set on node rabbit@mq1.
error disk-full 07:12:01.123 [error] GenServer Orders.Store terminating ** (File.Error) could not write to file "/data/orders": no space left on device
error disk-full =ERROR REPORT==== 22-Dec-2026::07:12:01.123456 === ** Reason for termination == ** {{badmatch,{error,enospc}},[{orders_store,save,2,[{file,"src/orders_store.erl"},{line,41}]}]}
error disk-full thread 'main' panicked at src/main.rs:12:34: called `Result::unwrap()` on an `Err` value: Os { code: 28, kind: StorageFull, message: "No space left on device" }
error disk-full Unhandled exception. System.IO.IOException: There is not enough space on the disk. : 'C:\data\orders.db'
error disk-full npm error code ENOSPC
error disk-full 2026/12/22 07:12:01 save order 12: write /data/orders.db: no space left on device
error disk-full [ERROR] org.apache.kafka.common.errors.KafkaStorageException: Error while writing to checkpoint file; No space left on device
error disk-full Fatal error: Uncaught Exception: file_put_contents(): Write of 12 bytes failed with errno=28 No space left on device
warning disk-full PHP Warning:  file_put_contents(): Write of 12 bytes failed with errno=28 No space left on device in /srv/a.php on line 3
error disk-full MongoServerError: Executor error during find command :: caused by :: 28: No space left on device
error disk-full pq: could not extend file "base/16384/2619": No space left on device
error disk-full tar: /backup/x.tar: Wrote only 4096 of 10240 bytes: No space left on device
error disk-full cp: error writing '/data/x': No space left on device
error disk-full write error: No space left on device
error files-used-up 2026-12-22T07:12:01.123456+00:00 error: Ranch acceptor reducing accept rate: out of file descriptors
error files-used-up {{badmatch,{error,emfile}},[{orders_store,open,1,[{file,"src/orders_store.erl"},{line,12}]}]}
error files-used-up 2026/12/22 07:12:01 http: Accept error: accept tcp [::]:8080: accept4: too many open files; retrying in 5ms
critical kernel-limit [Tue Dec 22 07:12:01.123456 2026] [core:emerg] [pid 12] (28)No space left on device: AH00023: Couldn't create the mpm-accept mutex
critical kernel-limit 2026-12-22 07:12:01 UTC [1] FATAL:  could not create semaphores: No space left on device
critical kernel-limit 2026-12-22 07:12:01 UTC [1] FATAL:  could not create shared memory segment: No space left on device
error kernel-limit Dec 22 07:12:01 web1 kernel: nf_conntrack: nf_conntrack: table full, dropping packet
error kernel-limit OCI runtime create failed: runc create failed: unable to start container process: unable to join session keyring: unable to create session key: disk quota exceeded
error kernel-limit Error response from daemon: failed to create task for container: mkdir /sys/fs/cgroup/memory/docker/4bf92f: no space left on device
error kernel-limit iptables: could not create ipset: Kernel error received: No space left on device, semget failed
error locked java.sql.SQLException: Lock wait timeout exceeded; try restarting transaction
error locked sqlite3.OperationalError: database is locked
error memory-limit PHP Fatal error:  Allowed memory size of 134217728 bytes exhausted (tried to allocate 20480 bytes) in /srv/app/vendor/x.php on line 12
error memory-limit [22-Dec-2026 07:12:01 UTC] PHP Fatal error:  Allowed memory size of 134217728 bytes exhausted (tried to allocate 20480 bytes) in /srv/a.php on line 12
error memory-limit 2026/12/22 07:12:01 [error] 31#31: *5 FastCGI sent in stderr: "PHP message: PHP Fatal error:  Allowed memory size of 134217728 bytes exhausted (tried to allocate 4096 bytes) in /srv/a.php on line 3" while reading response header from upstream, client: 10.0.0.9, server: shop, request: "GET / HTTP/1.1", upstream: "fastcgi://unix:/run/php.sock:", host: "shop"
warning memory-limit 2026-12-22 07:12:01.123456+00:00 [warning] <0.451.0> memory resource limit alarm set on node rabbit@mq1.
error memory-limit Redis::CommandError: OOM command not allowed when used memory > 'maxmemory'.
error memory-limit 2026.12.22 07:12:01.123456 [ 12 ] {d1b2} <Error> executeQuery: Code: 241. DB::Exception: Memory limit (total) exceeded: would use 14.00 GiB (attempt to allocate chunk of 4194304 bytes), maximum: 14.00 GiB. (MEMORY_LIMIT_EXCEEDED)
error memory-limit 2026.12.22 07:12:01.123456 [ 12 ] {} <Error> TCPHandler: Code: 241. DB::Exception: Memory limit (for query) exceeded: would use 9.32 GiB
error memory-limit elasticsearch.ApiError: ApiError(429, 'circuit_breaking_exception', '[parent] Data too large, data for [<http_request>] would be [1gb]')
error memory-limit 2026-12-22 07:12:01 ERROR redis.clients.jedis.exceptions.JedisDataException: OOM command not allowed when used memory > 'maxmemory'.
error memory-limit There is insufficient system memory in resource pool 'default' to run this query.
error memory-limit PHP Fatal error:  Uncaught Error: Allowed memory size of 268435456 bytes exhausted (tried to allocate 65536 bytes)
error memory-limit ERROR: out of shared memory
error memory-used-up Unhandled exception. System.OutOfMemoryException: Exception of type 'System.OutOfMemoryException' was thrown.
critical memory-used-up fatal error: runtime: out of memory
critical memory-used-up FATAL ERROR: Reached heap limit Allocation failed - JavaScript heap out of memory
error memory-used-up Dec 22 07:12:01 web1 kernel: Out of memory: Killed process 4242 (java) total-vm:8123456kB, anon-rss:4123456kB, file-rss:0kB, shmem-rss:0kB, UID:1000 pgtables:9000kB oom_score_adj:0
error name-not-resolved 2026/12/22 07:12:01 dial tcp: lookup payments on 10.96.0.10:53: no such host
error name-not-resolved curl: (6) Could not resolve host: payments
error name-not-resolved socket.gaierror: [Errno -2] Name or service not known
error permission-denied System.UnauthorizedAccessException: Access to the path '/data/orders.db' is denied.
error permission-denied 2026/12/22 07:12:01 open /etc/orders/key.pem: permission denied
error permission-denied docker: permission denied while trying to connect to the Docker daemon socket at unix:///var/run/docker.sock: connect: permission denied
error shared-memory-full 2026-12-22 07:12:01 UTC [71] ERROR:  could not resize shared memory segment "/PostgreSQL.1804289383" to 8388608 bytes: No space left on device
error shared-memory-full RuntimeError: DataLoader worker (pid 12) is killed by signal: Bus error. It is possible that dataloader's workers are out of shared memory. Please try to raise your shared memory limit.
error threads-used-up runtime: failed to create new OS thread (have 1024 already; errno=11)
error threads-used-up java.lang.OutOfMemoryError: unable to create native thread: possibly out of memory or process/resource limits reached
warning workers-used-up [22-Dec-2026 07:12:01] WARNING: [pool www] server reached pm.max_children setting (5), consider raising it
error - Error: ENOSPC: System limit for number of file watchers reached, watch '/app/src'
error - 2026-12-22T07:12:01.123Z 4f1d8a0e-3b1c-4b5f-9f65-2f9a3c1d7e11 Task timed out after 3.00 seconds
error - npm error Missing script: "start"
error - npm ERR! code ELIFECYCLE
warning - npm warn deprecated inflight@1.0.6: This module is not supported, and leaks memory. Do not use it.
info - npm notice New major version of npm available! 10.9.0 -> 11.0.0
warning - (node:12) Warning: Setting the NODE_TLS_REJECT_UNAUTHORIZED environment variable to '0' makes TLS connections and HTTPS requests insecure by disabling certificate verification.
warning - (node:12) [DEP0040] DeprecationWarning: The `punycode` module is deprecated. Please use a userland alternative instead.
warning - (node:12) MaxListenersExceededWarning: Possible EventEmitter memory leak detected. 11 error listeners added to [Socket].
info - exception mapper registered: NotFoundExceptionMapper
info - Registered exception handler for javax.ws.rs.NotFoundException
info - PASSED: 12, FAILED: 0
info - Tests run: 5, Failures: 0, Errors: 0, Skipped: 0
info - web1 : ok=12 changed=3 unreachable=0 failed=0 skipped=1 rescued=0 ignored=0
info - import finished: 4120 rows, 0 errors, 0 warnings
info - health check finished, no errors found
info - Starting Process error reports when automatic reporting is enabled...
info - Compiling thiserror v1.0.69
info -    Compiling src/error.rs
info - created topic orders-errors with 3 partitions
info - error_log is set to /var/log/php/error.log
info - Using error page /errors/500.html for status 500
info - 2026-12-22 07:12:01 UTC [71] LOG:  statement: INSERT INTO notes(msg) VALUES ('FATAL: no space left on device')
info - 10.0.0.9 - - [22/Dec/2026:07:12:01 +0000] "GET /errors/fatal HTTP/1.1" 200 12 "-" "curl/8.5.0"
info - [INFO] 10.0.0.1:53412 - 12 "A IN api.example. udp 40 false 512" NOERROR qr,rd,ra 53 0.01s
info - process exited with status 0 (no failure)
info - disk resource limit alarm cleared on node rabbit@mq1
info - HikariPool-1 - Start completed.
info - max_connections=100, too_many_connections_total=0
error - 2026-12-22T07:12:01.123+0000 7f8a1c2b3700 -1 osd.3 12 unable to obtain rotating service keys; retrying
warning - 2026-12-22T07:12:01.123456+0000 mon.a (mon.0) 1234 : cluster [WRN] Health check failed: 1 osds down (OSD_DOWN)
error - 2026-12-22T07:12:01.123456+0000 osd.3 (osd.3) 12 : cluster [ERR] 2.1f scrub : stat mismatch, got 3/4 objects
info - 2026-12-22T07:12:01.123+0000 7f8a1c2b3700  0 log_channel(cluster) log [INF] : overall HEALTH_OK
error - [2026/12/22 07:12:01.123456,  0] ../../source3/smbd/server.c:1741(main)
warning - [2026/12/22 07:12:01.123456,  1, pid=12, effective(0, 0), real(0, 0)] ../../source3/smbd/service.c:1120(close_cnum)
debug - [2026/12/22 07:12:01.123456, 10] ../../lib/param/loadparm.c:123(lp_load)
error - 2026-12-22 07:12:01.123 [error] <0.123.0>@orders_srv:handle_call:42 lost order 12
error - 2026-12-22 07:12:01.123 [error] emulator Error in process <0.123.0> on node 'a@b' with exit value: {badarg,[]}
error - [2026-12-22 07:12:01,123][orders-service][http-nio-8080-exec-12][com.acme.orders.api.OrderController][trace=4bf92f3577b34da6a3ce929d0e0e4736,span=00f067aa0ba902b7][ERROR] lost order 12
warning - [2026-12-22 07:12:01,123] [orders-service] [http-nio-8080-exec-12] [com.acme.orders.api.OrderController] [4bf92f3577b34da6a3ce929d0e0e4736] [tenant-12] WARN slow order 12
error - [2026-12-22T07:12:01.123+0000] [glassfish 5.1] [SEVERE] [AS-WEB-CORE-00037] [javax.enterprise.web.core] [tid: _ThreadID=27 _ThreadName=http-listener-1(2)] [timeMillis: 1766387521123] [levelValue: 1000] [[ lost order 12 ]]
error - <Dec 22, 2026 7:12:01 AM UTC> <Error> <HTTP> <BEA-101017> <[ServletContext@12[app:shop]] Root cause of ServletException.>
info - ####<Dec 22, 2026 7:12:01 AM UTC> <Notice> <WebLogicServer> <web1> <AdminServer> <main> <<WLS Kernel>> <> <> <1766387521123> <BEA-000365> <Server state changed to RUNNING.>
error - [12/22/26 7:12:01:123 UTC] 0000001a ServletWrappe E   SRVE0068E: An exception was thrown by one of the service methods of the servlet
info - [12/22/26 7:12:01:123 UTC] 0000001a ApplicationMg A   WSVR0221I: Application started: shop
error - [ERROR   ] CWWKZ0002E: An exception occurred while starting the application shop.
info - [AUDIT   ] CWWKF0011I: The defaultServer server is ready to run a smarter planet.
critical - [2026-12-22 07:12:01.123][12][critical][main] [source/server/server.cc:123] error initializing configuration
error - [2026-12-22, 07:12:01 UTC] {taskinstance.py:1937} ERROR - Task failed with exception
warning - [07:12:01] [Server thread/WARN] [minecraft/Server]: Can't keep up! Is the server overloaded?
error - 26/12/22 07:12:01 ERROR Executor: Exception in task 0.0 in stage 0.0 (TID 0)
error - 2026-12-22 07:12:01,123 [myid:1] - ERROR [main:QuorumPeerMain@98] - Unexpected end
error - ERROR [main] 2026-12-22 07:12:01,123 CassandraDaemon.java:803 - lost order
error - 2026-12-22 07:12:01.1234|ERROR|Acme.Orders|lost order 12
error - 2026-12-22 07:12:01,123 [12] ERROR Acme.Orders [(null)] - lost order 12
error - fail: Microsoft.AspNetCore.Server.Kestrel[13] Connection id "0HN" lost
debug - dbug: Microsoft.Extensions.Hosting.Internal.Host[1] Hosting starting
critical - [07:12:01 FTL] Host terminated unexpectedly
error - 7:12AM ERR lost order error="boom"
error - 2026/12/22 07:12:01 ERRO lost order 12
critical - FATA[0000] lost order 12
error - E, [2026-12-22T07:12:01.123456 #12] ERROR -- : lost order 12
error - 2026-12-22T07:12:01.123Z pid=1 tid=2abc class=OrderJob jid=3f elapsed=0.1 ERROR: lost order 12
info - 2026-12-22 07:12:01.123 | SUCCESS  | app:main:12 - no failure, all saved
error - {"t":{"$date":"2026-12-22T07:12:01.123+00:00"},"s":"E","c":"STORAGE","id":22435,"ctx":"conn12","msg":"WiredTiger message","attr":{"error":28}}
warning - {"t":{"$date":"2026-12-22T07:12:01.123+00:00"},"s":"W","c":"CONTROL","id":22120,"ctx":"initandlisten","msg":"Access control is not enabled for the database"}
error - 2026-12-22 07:12:01 CET [12] FEHLER:  Relation »orders« existiert nicht bei Zeichen 15
error - 2026-12-22 07:12:01 MSK [12] ОШИБКА:  отношение "orders" не существует
error - 2026-12-22 07:12:01 CST [12] 错误:  关系 "orders" 不存在
error - 2026-12-22 07:12:01 CET [12] BŁĄD:  relacja "orders" nie istnieje
error - 2026-12-22 07:12:01 BRT [12] ERRO:  relação "orders" não existe
warning - 2026-12-22 07:12:01 CET [12] ATTENTION:  il n'y a pas de transaction en cours
error - Dez 22, 2026 7:12:01 AM com.acme.Orders save SCHWERWIEGEND: Auftrag 12 verloren
warning - 22 déc. 2026 07:12:01 com.acme.Orders save AVERTISSEMENT: commande 12 lente
error - <131>1 2026-12-22T07:12:01.123Z web1 orders 12 - - lost order 12
error - orders_1  | 2026-12-22 07:12:01,123 ERROR lost order 12
warning - 2026-12-22 07:12:01,123 WARN exited: api (exit status 1; not expected)
info - 2026-12-22 07:12:01,123 INFO exited: job (exit status 0; expected)
warning - Dec 22 07:12:01 mail postfix/smtpd[12]: warning: hostname x.example does not resolve to address 203.0.113.9
error - 22-Dec-2026 07:12:01.123 general: error: zone example/IN: loading from master file failed: file not found
critical - panic: runtime error: index out of range [5] with length 3
error - thread 'tokio-runtime-worker' (12) panicked at src/main.rs:3:5:
error - Error: Cannot find module '/app/server.js'
error - java.lang.NullPointerException: Cannot invoke "String.length()" because "name" is null
error - org.springframework.jdbc.CannotGetJdbcConnectionException: Failed to obtain JDBC Connection; nested exception is java.net.ConnectException: Connection refused
warning - WARNING urllib3.connectionpool: Connection pool is full, discarding connection: api.example. Connection pool size: 10
error - urllib3.exceptions.MaxRetryError: HTTPConnectionPool(host='api', port=80): Max retries exceeded with url: / (Caused by ConnectTimeoutError('Connection to api timed out. (connect timeout=5)'))
info - Log level: ERROR
info - log level set to ERROR
info - 2026-12-22 07:12:01,123 INFO root - Setting log level to ERROR
info - Logging configured, level=ERROR
info - LOG_LEVEL=ERROR
info - retries enabled for: too many connections, deadlocks
info - this check fails when disk is full
info - disk is not full, 40 % free
info - Registering error mapper com.acme.NotFoundException
info - Ignoring expected exception types: NotFoundException, TimeoutException
info - Loaded 12 error templates
info - Error rate: 0.0 %
info - Errors: 0 Warnings: 0 Skipped: 3
info - ERROR: 0, WARN: 0, OK: 12
info - [errors] 0
info - exit code 0, stderr empty
info - 0 failed, 12 passed in 0.31s
info - Finished with error count 0
info - no critical vulnerabilities found
info - found 0 vulnerabilities
info - panic handler installed
info - Enabling crash reporter
info - Received SIGTERM, shutting down gracefully
info - shutdown complete, exit status 0
info - Successfully renewed certificate that expired 2 days ago
info - LOG:  checkpoint complete: wrote 12 buffers (0.1%); 0 WAL file(s) added, 0 removed, 0 recycled
info - 2026-12-22 07:12:01.123 spid9s      Recovery is complete. This is an informational message only. No user action is required.
info - Dec 22 07:12:01 web1 systemd[1]: orders.service: Deactivated successfully.
error - RequestId: 4f1d8a0e-3b1c-4b5f-9f65-2f9a3c1d7e11 Error: Runtime exited with error: signal: killed
error - RequestId: 4f1d8a0e-3b1c-4b5f-9f65-2f9a3c1d7e11 Process exited before completing request
warning - /app/orders.py:12: DeprecationWarning: datetime.utcnow() is deprecated
warning - /usr/lib/python3/site.py:3: UserWarning: pkg_resources is deprecated
error - (node:12) UnhandledPromiseRejectionWarning: Error: lost order
error - gyp ERR! build error
warning - debug 2026-12-22T07:12:01.123+0000 7f8a1c2b3700  0 log_channel(cluster) log [WRN] : Health check failed: 1 pool(s) full (POOL_FULL)
error - debug 2026-12-22T07:12:01.123+0000 7f8a1c2b3700 -1 monclient(hunting): handle_auth_bad_method server allowed_methods [2] but i only support [2]
error - [a-thread-1][com.acme.orders.internal.persistence.OrderRepositoryImpl][4bf92f3577b34da6a3ce929d0e0e4736] ERROR cannot save
error - (orders) (com.acme.orders.internal.persistence.OrderRepositoryImpl) (4bf92f3577b34da6a3ce929d0e0e4736) ERROR cannot save
error - error: comment "no space left on device" refused by filter
error - ** (RuntimeError) lost order 12
error - /app/orders.rb:12:in `save': undefined method `total' for nil (NoMethodError)
error - Exception in thread "main" java.lang.IllegalStateException: no order
error - System.NullReferenceException: Object reference not set to an instance of an object.
error - ReferenceError: order is not defined
error - Segmentation fault (core dumped)
warning - 2026-12-22 07:12:01+00:00 [warn] <0.123.0> slow order
info - 2026-12-22 07:12:01.123 [notice] <0.123.0> alarm_handler: cleared
warning - W1222 07:12:01.123456       1 reflector.go:539] failed to list *v1.Pod: forbidden
info - time=2026-12-22T07:12:01.123Z level=INFO msg="error budget ok" errors=0
error - time=2026-12-22T07:12:01.123Z level=ERROR msg="lost order"
error - [2026-12-22 07:12:01] production.ERROR: lost order {"exception":"x"}
info - [22-Dec-2026 07:12:01] NOTICE: fpm is running, pid 1
error - [2026-12-22T07:12:01.123Z] ERROR (orders/12 on web1): lost order
error - 2026-12-22 07:12:01.123  ERROR 1 --- [orders] [           main] o.s.b.d.LoggingFailureAnalysisReporter   : x
error - 07:12:01.123 [main] ERROR com.acme.Orders -- lost order
error - 22-Dec-2026 07:12:01.123 SEVERE [main] org.apache.catalina.core.StandardService.initInternal Failed to initialize connector
warning - 22-Dec-2026 07:12:01.123 WARNING [main] org.apache.catalina.x slow
error - 2026-12-22 07:12:01,123 ERROR [io.qua.run.Application] (main) Failed to start application
error - [error] 12#12: *1 connect() failed (111: Connection refused) while connecting to upstream
info - ::ffff:10.0.0.9 - GET /health HTTP/1.1 200 2 - 0.412 ms
info - I, [2026-12-22T07:12:01.123456 #12]  INFO -- : Completed 500 tasks
info - [Nest] 12  - 12/22/2026, 7:12:01 AM     LOG [NestFactory] Starting Nest application...
error - [Nest] 12  - 12/22/2026, 7:12:01 AM   ERROR [ExceptionsHandler] lost order
warning - [Nest] 12  - 12/22/2026, 7:12:01 AM    WARN [Orders] slow
error - 2026-12-22T07:12:01.123456Z ERROR orders::save: lost order order=12
error - ERROR orders > lost order
error - {"@t":"2026-12-22T07:12:01.123Z","@mt":"lost order {Id}","@l":"Error","Id":12}
error - {"timestamp":"2026-12-22T07:12:01.123Z","severity":"ERROR","message":"lost order","logging.googleapis.com/trace":"x"}
error - {"level":"error","time":1766387521,"message":"lost order"}
critical - {"level":60,"time":1766387521123,"pid":12,"hostname":"web1","msg":"lost order"}
error - 2026-12-22 07:12:01.123 UTC [12] orders@shop ERROR:  deadlock detected
warning - 2026-12-22 07:12:01 12 [Warning] Aborted connection 12 to db: 'shop' user: 'shop' host: '10.0.0.9' (Got an error reading communication packets)
info - 1:M 22 Dec 2026 07:12:01.123 * Background saving terminated with success
warning - 1:M 22 Dec 2026 07:12:01.123 # WARNING overcommit_memory is set to 0!
error - 2026/12/22 07:12:01 [error] 12#12: *1 open() "/srv/x" failed (2: No such file or directory)
error - ts=2026-12-22T07:12:01.123Z caller=main.go:12 level=error msg="lost order" err="boom"
info - 2026-12-22 07:12:01,123 INFO success: api entered RUNNING state, process has stayed up for > than 1 seconds (startsecs)
info - Error log: /var/log/mysql/error.log
info - error_reporting = E_ALL & ~E_DEPRECATED
info - All tests passed, failures: 0
info - backup finished without errors
info - Recovered from previous failure
info - Sentry initialized: capturing unhandled exceptions
info - Circuit breaker closed after error rate fell to 0 %
info - Loading module error_pages
info - failed_logins=0 locked=0
info - GET /api/errors?level=fatal 200 12ms
info - Subscribed to topic payment.failed
info - Event PaymentFailed handled
info -   fatal_threshold: 5
info - Started PostgreSQL recovery: database system was not properly shut down; automatic recovery in progress
info - Retry policy: maxAttempts=3, retryOn=TimeoutException
info - Deleted 12 expired certificates
info - certificate renewed, old one expired 2026-12-01
info - Kernel command line: BOOT_IMAGE=/vmlinuz panic=10 errors=remount-ro
info - EXT4-fs (sda1): mounted filesystem with ordered data mode. Opts: errors=remount-ro
info - ACPI: Using IOAPIC for interrupt routing; no errors
info - Server listening on port 8080
info - Waiting for database...
info - Cache miss for key error:42
info - Migration 0012_add_error_table applied
info - Warning threshold set to 80 %
info - Creating index errors_by_day
info - Downloaded exceptions.jar
info - Password authentication enabled
info - Checking free disk space: 40 GB available
info - Disk usage 91 % of 100 GB
info - Lock acquired after 12 ms
info - acquired lock file /run/orders.lock
info - using memory limit of 512 MB
info - Max connections: 100
info - too many connections alarm cleared
info - fatal: false
info - {"ok":true,"error":null}
info - {"level":"info","msg":"done","error":null,"errors":0}
info - status=success error="" took=12ms
info - retrying in 5 s
info - Killed
error - Traceback (most recent call last):
error - java.lang.StackOverflowError
error - rails aborted! ActiveRecord::PendingMigrationError: Migrations are pending
error - error Command failed with exit code 1.
warning - warning package.json: No license field
error - ERR_PNPM_NO_IMPORTER_MANIFEST_FOUND  No package.json was found in "/app".
warning - exec /app/run.sh: exec format error
warning - /bin/sh: 1: gunicorn: not found
warning - bash: ./run.sh: Permission denied
warning - standard_init_linux.go:228: exec user process caused: no such file or directory
error - Error response from daemon: driver failed programming external connectivity: Bind for 0.0.0.0:80 failed: port is already allocated
warning - bind: address already in use
error - Error: listen EADDRINUSE: address already in use :::8080
warning - 2026/12/22 07:12:01 listen tcp :8080: bind: address already in use
error - 2026/12/22 07:12:01 http: panic serving 10.0.0.9:51234: runtime error: invalid memory address or nil pointer dereference
error - 2026/12/22 07:12:01 [ERROR] lost order
warning - level=warn ts=2026-12-22T07:12:01Z msg=slow
error - * ERROR * lost order
error - !!! ERROR: lost order
error - ***ERROR*** lost order
error - [E] 2026-12-22 lost order
error - 2026-12-22T07:12:01Z E! [inputs.cpu] Error in plugin: lost
error - E0000 00:00:1766387521.123456   12 init.cc:229] grpc_wait failed
error - 2026-12-22 07:12:01.123456: E tensorflow/core/x.cc:12] lost
error - 12/22/2026 07:12:01 AM - ERROR - lost order
error - 22/12/2026 07:12:01 ERROR lost order
error - Tue Dec 22 07:12:01 2026 ERROR lost order
error - 1766387521.123 ERROR lost order
error - orders ERROR 2026-12-22 lost order
error - 2026-12-22 07:12:01,123 - orders.api.views.checkout.payments.handlers.primary - ERROR - lost order
error - 2026-12-22T07:12:01.123Z [com.acme.orders.internal.persistence.OrderRepositoryImplementation.saveAll] ERROR lost order
warning - 2026-12-22 07:12:01,123 WARN com.zaxxer.hikari.pool.PoolBase - HikariPool-1 - Failed to validate connection org.postgresql.jdbc.PgConnection@1 (This connection has been closed.)
error - [2026/12/22 07:12:01.123456,  0, pid=12] ../../lib/util/util.c:1(x) lost
info - [2026/12/22 07:12:01.123456,  3] ../../source3/smbd/oplock.c:1(x)
info - Exception mapper registered: com.acme.NotFoundException
info - INFO: exception mapper registered
info - Suite finished. PASSED: 41 FAILED: 0 SKIPPED: 2
info - Result: 0 FAILED
error - Suite finished: 3 tests FAILED
info - no FATAL errors
info - ERRORS=0 WARNINGS=0
error - 2026-12-22T07:12:01.123Z 4f1d8a0e Task timed out after 15.02 seconds
error - npm ERR! missing script: start
warning - (node:4242) ExperimentalWarning: The Fetch API is an experimental feature.
warning - (node:4242) Warning: Accessing non-existent property 'x' of module exports inside circular dependency
debug - 2026-12-22 07:12:01.123 [debug] <0.12.0> Lager installed handler
error - 2026-12-22 07:12:01.123 [error] <0.12.0> gen_server orders terminated with reason: badarg
critical - 2026-12-22 07:12:01.123 [emergency] <0.12.0> lost
warning - Failed to allocate directory watch: Too many open files
"""
"""Each row has a level, a cause or a dash, and the raw log line."""


@pytest.mark.parametrize("row", LINES.strip("\n").split("\n"))
def test_a_line_gets_the_expected_severity_and_cause(row: str) -> None:
    severity, cause, line = row.split(" ", 2)

    record = read(line.encode(), LogFormat.PLAIN, "orders", 1_766_387_521.0)

    assert record is not None
    counter = TemplateCounter()
    counter.add(record.severity, record.body)
    ((_, template),) = counter.take()
    assert (record.severity, counter.cause_of(template) or "-") == (severity, cause)


HEADED = {
    "Erlang": """=ERROR REPORT==== 22-Dec-2026::07:12:01.123456 ===
** Generic server orders terminating
** Last message in was stop

ready""",
    "Db2": """2026-12-22-07.12.01.123456+060 I1234E567           LEVEL: Severe
PID     : 4242                 TID : 140000    PROC : db2sysc 0
MESSAGE : ZRC=0x850F000C=-2062614516=SQLO_DISK "Disk full."

2026-12-22-07.12.02.123456+060 E1235E567           LEVEL: Event
START   : New Diagnostic Log file""",
    "Samba": """[2026/12/22 07:12:01.123456,  0] ../../source3/smbd/server.c:1741(main)
  cannot open the share
  at all
[2026/12/22 07:12:01.123456,  3] ../../source3/smbd/server.c:1750(main)""",
}


@pytest.mark.parametrize("program", HEADED)
def test_a_level_on_its_own_line_applies_to_the_following_lines(program: str) -> None:
    reader = LogReader(LogFormat.PLAIN, "orders")
    records = [reader.read(line.encode(), 1.0) for line in HEADED[program].splitlines()]

    assert [it.severity for it in records if it is not None][-3:] == ["error", "error", "info"]
