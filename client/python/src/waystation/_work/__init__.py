"""The worker. It passes packets from a node to a handler, and sends their settlements back.

    stream.py     on the IO thread: opens one Work stream after another, reads responses and sends requests
    response.py   decodes a response and verifies its contents
    session.py    without IO: turns responses into runnable lanes, and settlements and timers into requests
    ledger.py     without IO: the leases, and the order of each repository
    state.py      without IO: joins the settlements of a call that shares a repository's state
    consumer.py   hands packets to a caller that settles them later, such as Celery
    scheduler.py  without IO: gives runnable lanes to slots, and applies read-ahead, breaker and time limits
    worker.py     the caller of `work`: supervises the slots, which run in slots.py or processes.py

One lock guards a session. A slot is a thread, task or process that calls the handler. A slot takes the lock once for
each handler call, to record a settlement and get the next packet. The stream has one request in flight. Settlements
that accumulate meanwhile are sent together in the next request.
"""
