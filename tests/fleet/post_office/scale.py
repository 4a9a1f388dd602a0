"""A service that sends a weight on each connection. It has no log, health check or protocol."""

import socketserver
import sys


class Scale(socketserver.BaseRequestHandler):
    def handle(self):
        self.request.sendall(b"750")


socketserver.ThreadingTCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer(("127.0.0.1", int(sys.argv[1])), Scale).serve_forever()
