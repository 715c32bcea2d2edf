"""A worker pool that an application has derived from one of Celery's."""

from celery.concurrency.solo import TaskPool


class Pool(TaskPool):
    pass
