"""Applications from Debian: locks and scripts of redis-py, limits, dogpile.cache, and Django's cache."""
import json
import os
import sys
from concurrent.futures import ThreadPoolExecutor

import redis
from django.conf import settings
from dogpile.cache import make_region
from limits import parse, storage, strategies

PORT = int(os.environ["REDIS_PORT"])
URL = f"redis://:secret@127.0.0.1:{PORT}"
client = redis.Redis.from_url(URL)
settings.configure(CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": f"{URL}/1"}})
from django.core.cache import cache  # noqa: E402  this import needs the settings

lock = client.lock("lock", timeout=600)
add = client.register_script("return redis.call('INCRBY', KEYS[1], ARGV[1])")
window = parse("4/hour")
counts = storage.storage_from_string(URL)
limiters = [strategies.FixedWindowRateLimiter(counts), strategies.MovingWindowRateLimiter(counts)]
region = make_region().configure(
    "dogpile.cache.redis",
    arguments={"url": URL, "distributed_lock": True, "thread_local_lock": False},
)
made = []


def work():
    seen = [add(keys=["sum"], args=[3])]
    client.script_flush()
    seen.append(add(keys=["sum"], args=[4]))
    seen += [[limiter.hit(window, "user", type(limiter).__name__) for _ in range(3)] for limiter in limiters]
    seen.append(region.get_or_create("page", lambda: made.append(1) or "made"))
    with ThreadPoolExecutor(8) as threads:
        list(threads.map(lambda _: cache.incr("count"), range(200)))
    return seen + [cache.get("count"), len(made)]


cache.set("count", 0, 600)
seen = [lock.acquire(blocking=False), work()]
print("half", flush=True)
sys.stdin.readline()
seen += [client.lock("lock").acquire(blocking=False), lock.extend(10), work()]
lock.release()
counts.reset()  # a script that lists keys
seen.append([limiter.hit(window, "user", type(limiter).__name__) for limiter in limiters])
print(json.dumps(seen))
