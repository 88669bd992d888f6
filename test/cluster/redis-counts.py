"""redis-py increments many keys until its input ends. Every increment must count once. Argument: a port."""

import itertools
import select
import sys

from redis.cluster import RedisCluster

client = RedisCluster(host="127.0.0.1", port=int(sys.argv[1]))
print("counting", flush=True)
for count in itertools.count(1):
    is_last = select.select([sys.stdin], [], [], 0)[0]
    for key in range(40):
        assert client.incr("redis-py:%d" % key) == count
    if is_last:
        break
