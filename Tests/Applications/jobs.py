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

    dramatiq.set_broker(RedisBroker(url=URL))
    enqueue = dramatiq.actor(record).send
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
