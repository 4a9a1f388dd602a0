"""A resolver and a cache in a private network, and a caller of both. Each takes commands on its input."""

# ruff: noqa: T201 - The output is the protocol.

import socket
import sys
import threading

NAME, RESOLVER, FIRST, SECOND = "cache.vendor.test", "192.0.2.53", "192.0.2.10", "192.0.2.11"
PING = b"*1\r\n$4\r\nPING\r\n"
state = {"address": FIRST, "resolver": "answers", "cache": "answers"}


def resolve(server):
    while True:
        query, client = server.recvfrom(512)
        is_known = b"\5cache\6vendor\4test\0\0\1" in query
        record = b"\xc0\x0c\0\1\0\1\0\0\0\0\0\4" + socket.inet_aton(state["address"])
        header = query[:2] + bytes((0x81, 0x80, 0, 1, 0, is_known))
        if state["resolver"] == "answers":
            server.sendto(header + query[8:] + record * is_known, client)


def serve(link):
    with link:
        while request := link.recv(512):
            if state["cache"] == "full":
                link.sendall(b"-ERR max number of clients reached\r\n")
            elif state["cache"] == "answers" or (state["cache"] == "locked" and request == PING):
                link.sendall(b"-NOAUTH Authentication required.\r\n")


def accept(server):
    while True:
        threading.Thread(target=serve, args=(server.accept()[0],), daemon=True).start()


def provider():
    resolver = socket.socket(type=socket.SOCK_DGRAM)
    resolver.bind((RESOLVER, 53))
    cache = socket.create_server(("", 7001))
    for target, server in ((resolve, resolver), (accept, cache)):
        threading.Thread(target=target, args=(server,), daemon=True).start()
    print("ready", flush=True)
    for line in sys.stdin:
        key, value = line.split()
        state[key] = value
        if value == "stopped":
            cache.shutdown(socket.SHUT_RDWR)
        print("done", flush=True)


def caller():
    link = socket.create_connection((NAME, 7001))
    print(link.getsockname()[1], flush=True)
    for _ in sys.stdin:
        link.sendall(b"*2\r\n$3\r\nGET\r\n$1\r\na\r\n")
        print("sent", flush=True)


if __name__ == "__main__":
    {"provider": provider, "caller": caller}[sys.argv[1]]()
