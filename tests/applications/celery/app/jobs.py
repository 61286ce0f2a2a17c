"""The scheduler queues short jobs, and some that take longer than the default grace period."""
import os
import time
import urllib.request
import uuid

from celery import Celery, signals

PROCESS = uuid.uuid4()

app = Celery(broker="redis://queue")
app.conf.beat_schedule = {
    "short": {"task": "jobs.work", "schedule": 2, "args": [1]},
    "long": {"task": "jobs.work", "schedule": 8, "args": [15]},
}


def report(event, job):
    urllib.request.urlopen(f"{os.environ['WEBHOOK']}/{event}/{job}/@RELEASE@/{PROCESS}").close()


@signals.after_task_publish.connect
def queued(headers, **details):
    report("queued", headers["id"])


@app.task(bind=True)
def work(self, seconds):
    time.sleep(seconds)
    report("finished", self.request.id)
