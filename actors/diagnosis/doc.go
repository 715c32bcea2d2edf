// Package diagnosis decides why a lane's packets move or wait. Read status.go first.
// docs/reference/reasons.md lists the reasons.
//
// The package is deterministic: it has no goroutine, clock, lock or IO, and keeps no state.
//
// # Inputs and outputs
//
// The input is the [Facts] about one lane: its replicated state, its group's settings, its workers
// and the time. [Of] turns the facts into the [Status] that every interface shows: a reason, one line
// of text, and a command that helps. [CauseOf] decides whether the lane is stuck (stuck.go).
//
// # What the caller must do
//
//   - Collect the facts on the partition's leader, because only the leader knows the lease deadlines
//     and rate limits.
//   - If [Facts.NeedsWorkers] returns true, fill in Facts.Workers before calling [Of].
package diagnosis
