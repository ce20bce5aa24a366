"""Uses redis-py's lock and pipeline, Django's cache and `limits` with default settings."""

import os
from concurrent.futures import ThreadPoolExecutor

import limits
import redis
from django.conf import settings
from django.core.cache import cache

URL = os.environ["REDIS_URL"]
client = redis.Redis.from_url(URL)


def increment_under_lock(_):
    with client.lock("lock", timeout=60, blocking_timeout=60) as lock:
        client.set("count", int(client.get("count") or 0) + 1)
        assert lock.extend(30) and 60 < client.ttl("lock") <= 90 and lock.reacquire()


with ThreadPoolExecutor(4) as pool:
    list(pool.map(increment_under_lock, range(20)))
assert client.mget("count", "lock") == [b"20", None]
assert client.pipeline().set("a", 1).set("b", 2).get("a").execute() == [True, True, b"1"]

settings.configure(
    CACHES={"default": {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": URL + "/1"}}
)
cache.set_many({"a": 1, "b": [2]})
assert cache.incr("a") == 2 and cache.touch("a") and not cache.add("b", 3)
assert cache.get_many(["a", "b", "c"]) == {"a": 2, "b": [2]}
cache.clear()
assert cache.get("a") is None and client.get("a") == b"1"

for name, strategy in limits.strategies.STRATEGIES.items():
    limiter, rate = strategy(limits.storage.storage_from_string(URL)), limits.parse("5/hour")
    assert [limiter.hit(rate, name) for _ in range(7)] == [True] * 5 + [False] * 2, name
    assert limiter.get_window_stats(rate, name).remaining == 0, name
    assert limiter.storage.reset() > 0 and limiter.hit(rate, name), name
