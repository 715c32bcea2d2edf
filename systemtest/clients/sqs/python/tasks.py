"""A Celery application on Celery's own SQS transport. As a program, it is a driver that sends messages as tasks."""

import json
import os
import sys
import urllib.request

from celery import Celery

app = Celery("tasks", broker=os.environ["AWS_ENDPOINT_URL"].replace("https://", "sqs://").replace("http://", "sqs://"))
app.conf.update(
    broker_transport_options={"is_secure": os.environ["AWS_ENDPOINT_URL"].startswith("https:"), "wait_time_seconds": 2},
    task_default_queue="celery.fifo",
    task_acks_late=True,
    worker_enable_remote_control=False,  # it needs SNS
)


def post(body: str) -> None:
    urllib.request.urlopen(os.environ["HANDLER_URL"], json.dumps([{"Body": body}]).encode()).close()


task = app.task(post, name="post")

if __name__ == "__main__":
    for line in sys.stdin:
        message = json.loads(line)["Input"]
        del message["QueueUrl"]
        try:
            task.apply_async([message.pop("MessageBody")], **message)
            print("{}", flush=True)
        except Exception as error:
            print(json.dumps({"Error": repr(error)}), flush=True)
