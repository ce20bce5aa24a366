"""One job for each Python queue library, with default settings.

APP selects the library. A job appends its number to the file DONE_FILE.
"""

import os
import sys
import time

APP, URL = os.environ["APP"], os.environ["REDIS_URL"]


def record(number, padding):
    with open(os.environ["DONE_FILE"], "a") as file:
        file.write(f"{number}\n")
    return len(padding)


if APP == "celery":
    from celery import Celery

    app = Celery("jobs", broker=URL, backend=URL)
    enqueue = app.task(record).delay
elif APP == "huey":
    from huey import RedisHuey

    huey = RedisHuey("jobs", url=URL)
    enqueue = huey.task()(record)
elif APP == "dramatiq":
    import dramatiq
    from dramatiq.brokers.redis import RedisBroker

    # By default, the jobs of a dead worker return after a minute, on one command in a thousand.
    recovery = {"heartbeat_timeout": 5000, "maintenance_chance": 10**6} if "RECOVERS" in os.environ else {}
    dramatiq.set_broker(RedisBroker(url=URL, **recovery))
    enqueue = dramatiq.actor(record).send
elif APP == "bullmq":
    import asyncio

    import bullmq

    loop = asyncio.new_event_loop()
    asyncio.set_event_loop(loop)
    queue = bullmq.Queue("jobs", {"connection": URL})

    def enqueue(number, padding):
        # Delayed and prioritized jobs pass through sorted sets.
        options = {0: {"delay": 1000}, 1: {"priority": 5}}.get(number % 10, {})
        loop.run_until_complete(queue.add("record", [number, padding], options))

    async def process(job, _token):
        return record(*job.data)

    async def work():
        await bullmq.Worker("jobs", process, {"connection": URL, "autorun": False}).run()
else:
    from functools import partial

    from redis import Redis
    from rq import Queue

    enqueue = partial(Queue(connection=Redis.from_url(URL)).enqueue, record)


def produce():
    """Enqueues each number of the standard input, and prints those that were acknowledged."""
    for line in sys.stdin:
        for _ in range(300):
            try:
                enqueue(int(line), "x" * 2000)
                print(int(line), flush=True)
                break
            except Exception as error:
                print(error, file=sys.stderr)
                time.sleep(0.1)
