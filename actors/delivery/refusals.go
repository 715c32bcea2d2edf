package delivery

import (
	"time"

	"github.com/waystation/waystation/actors/refuse"
)

var refusedInactive = &refuse.Refusal{
	Code: refuse.CodeUnavailable, Field: "group", RetryAfter: 100 * time.Millisecond,
	Message: "the group is not active on this node yet; send again",
}

var refusedGroupTimeout = &refuse.Refusal{
	Code: refuse.CodeUnavailable, Field: "group", RetryAfter: time.Second,
	Message: "the group did not become active in time: the cluster may lack a majority of its nodes; pull again",
}

// refusedDeleted ends the connections of a deleted group.
var refusedDeleted = &refuse.Refusal{Code: refuse.CodeNotFound, Field: "group", Message: "the group was deleted"}

// refusedRecreated ends the sessions of a deleted group if a new group has the same name. It makes the workers reconnect, because a lagging
// node may have attached the new group's workers to the old group by mistake.
var refusedRecreated = &refuse.Refusal{
	Code: refuse.CodeUnavailable, Field: "group", RetryAfter: refuse.RetrySoon,
	Message: "the group was deleted and created again; connect again",
}

// refusedReplaced ends a connection when another one uses the same worker name.
var refusedReplaced = &refuse.Refusal{
	Code: refuse.CodeUnavailable, Field: "worker", RetryAfter: refuse.RetrySoon,
	Message: "another session was opened under the same worker name",
}

// The refusals of settlements and renewals.
var (
	refusedStale = &refuse.Refusal{
		Code: refuse.CodeStaleLease, Field: "lease_token",
		Message: "the lease has ended: unless an earlier try of this settlement took effect, the packet goes to the repository's next lease holder",
	}
	refusedAfterLeaseEnd = &refuse.Refusal{
		Code: refuse.CodeStaleLease, Field: "sequence",
		Message: "the lease ended when an earlier packet failed or was released, so this packet is delivered again",
	}
	refusedNotInLease = &refuse.Refusal{
		Code: refuse.CodeInvalidArgument, Field: "sequence",
		Message: "the lease holds no such packet",
	}
	refusedNotHeld = &refuse.Refusal{
		Code: refuse.CodeInvalidArgument, Field: "sequence",
		Message: "the packet is already settled, or the lease does not hold it",
	}
	refusedConflict = &refuse.Refusal{
		Code: refuse.CodeInvalidArgument, Field: "outcome",
		Message: "the packet was already settled with another outcome",
	}
	refusedSettleUnknown = &refuse.Refusal{
		Code: refuse.CodeUnknown, RetryAfter: refuse.RetrySoon,
		Message: "the outcome is unknown; settle again under the same token",
	}
)

// refusedSettleTimeout answers a settlement that waits for no earlier packet, but was not committed
// within SettleWait.
var refusedSettleTimeout = &refuse.Refusal{
	Code: refuse.CodeUnavailable, RetryAfter: time.Second,
	Message: "the settlement was not committed in time, and may still be: settle again under the same token",
}
