"""Measures one contestant: reads a job from the first argument, and prints a result. See contest.go."""

import importlib
import inspect
import json
import sys

import uvloop
from load import Job, Load


def measure(load: Load, name: str, count: int = 0) -> dict[str, float]:
    """Run the function with this name, "module.function", and return its times in seconds."""
    module, function = name.split(".")
    run = getattr(importlib.import_module(module), function)
    load.begin(count)
    if inspect.iscoroutinefunction(run):
        uvloop.run(run(load))
    else:
        run(load)
    return {"wall": load.ended[0] - load.began[0], "cpu": load.ended[1] - load.began[1]}


def main() -> None:
    job = Job(**json.loads(sys.argv[1]))
    load = Load(job)
    for count in (min(job.count // 10, 50_000), job.count):  # the first pass is a warm-up
        before = load.sent
        publish = measure(load, job.publisher, count)
        work = measure(load, job.worker)
    print(
        json.dumps(
            {"sent": load.sent, "handled": load.handled, "timed": load.sent - before, "publish": publish, "work": work}
        )
    )


if __name__ == "__main__":
    main()
