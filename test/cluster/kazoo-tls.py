"""Tests kazoo over TLS. kazoo polls only the socket, so it misses data that OpenSSL has already buffered.

Usage: kazoo-tls.py host:port ca.pem
"""

import sys
import threading

from kazoo.client import KazooClient

# WAIT is shorter than a third of the session timeout. After that time kazoo sends a ping, and would then also
# find any reply that it had left unread in its TLS buffer.
TIMEOUT = 40
WAIT = 10

zk = KazooClient(hosts=sys.argv[1], timeout=TIMEOUT, use_ssl=True, ca=sys.argv[2])
zk.start(timeout=WAIT)
zk.ensure_path("/watched")
for number in range(20):
    told = threading.Event()
    # The member sends the event and all the replies in one iteration.
    children = zk.get_children_async("/watched", watch=lambda event: told.set())
    made = [zk.create_async(f"/watched/{number}-{part}") for part in range(number % 4 + 1)]
    children.get(timeout=WAIT)
    for reply in made:
        reply.get(timeout=WAIT)
    assert told.wait(WAIT), "the event was not told"
big = [zk.set_async("/watched", bytes(size)) for size in (1, 20_000, 100, 300_000)]
assert [reply.get(timeout=WAIT).dataLength for reply in big] == [1, 20_000, 100, 300_000]
read = [zk.get_async("/watched") for _ in range(10)]
assert [len(reply.get(timeout=WAIT)[0]) for reply in read] == [300_000] * 10
zk.stop()
zk.close()
print("all is well")
