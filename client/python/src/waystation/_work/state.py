"""How the settlements of one handler call carry a repository's state. There is no IO here.

The node sends the state only with the first packet of a lease. The lane passes it on to the lease's other packets. The
packets of one call share the state, so they are done together or not at all.
"""

from __future__ import annotations

from .outcomes import DONE, Dead, Verdict, Verdicts, failure
from .packet import MAX_STATE


def join(verdicts: Verdicts) -> Verdicts:
    """Return a call's verdicts up to its first failure. Only the last has the state, and the others depend on it."""
    end = next((at for at, verdict in enumerate(verdicts) if verdict.outcome != DONE), len(verdicts) - 1)
    last = verdicts[end]
    if (size := len(last.fields.get("state") or b"")) > MAX_STATE:
        cause = f"the state is too large: {size} bytes, at most {MAX_STATE}"
        last = failure(Dead(f"{cause}: store the data elsewhere, and keep a reference"), last.fields["cost"])
    return [*map(_with_following, verdicts[:end]), last]


def _with_following(verdict: Verdict) -> Verdict:
    size = verdict.size - len(verdict.fields.get("state") or b"")
    return Verdict(DONE, {**verdict.fields, "state": None, "with_following": True}, size)
