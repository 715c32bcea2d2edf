// Package mover changes the configuration of one raft group until it matches the placement map. Start reading at
// [Mover.Plan] in mover.go.
//
// The mover runs on the group's leader. Plan receives meta's view (the desired state), the group's configuration (the
// actual state) and the progress of each replica, and returns at most one step. The caller executes the step, reports
// the outcome to [Mover.Done], and calls Plan again, a few times a second. The package has no clock and no goroutine. A
// Mover remembers the pending step, the time of the last leadership transfer, and when each replica was last active.
//
// A configuration change stays pending until it shows in the configuration. If its outcome is unknown, it stays pending
// until the term ends. Otherwise this leader could report that a replica has left the configuration, while the next
// leader finds a change in its own log that adds the same replica.
//
// # Steps, in order of precedence
//
//   - Report to meta. The leader changes nothing until meta has accepted its report for the current map version in the
//     current term; package meta explains why. It also reports when an unwanted replica has left the configuration, and
//     when the group matches the map.
//   - Add each missing replica as a learner, one at a time.
//   - Change the voters in one joint step: promote the learners that have caught up, and demote or remove the same
//     number of unwanted voters. A learner that never catches up does not delay the other learners. The number of
//     voters stays odd.
//   - Remove unwanted learners.
//   - Transfer the leadership to the preferred leader or, if this node should not lead, to any suitable voter. While
//     the preferred leader cannot take over, transfer it to a voter in a better zone (zones.go).
//
// # Safety rules
//
// No step leaves the old or the new configuration without a live majority. The leader never removes itself: it
// transfers the leadership first. If none of the desired voters is a voter yet, the leader stays a voter beside them
// until one of them leads. A voter, even a dead one, is never removed to make room for a replica that is not ready.
// Suppose that both the current and the desired voters survive the loss of any one zone. Then the voters after each
// intermediate step survive such a loss too.
//
// A replica is alive if it was seen active within the time Config.AliveFor. One observation in which the replica is
// inactive is not enough to count it as dead.
package mover
