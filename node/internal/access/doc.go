// Package access decides who may make a call. Start with rules.go, which has the rule of every call, then
// read caller.go. Package keys changes the records that this package enforces.
//
// # A call from end to end
//
// Package api creates a [Caller] for each call, before it reads the request. [Caller.Identify] checks the
// connection and finds the key in the gate's table. [Caller.Enter] checks the call's rule and the
// namespace, and takes the slots for the connection and the request. Once the request is parsed, api asks
// for each repository or group that it names. If the call is forwarded, the key's id goes with it, and
// the partition's leader repeats these checks with [Gate.Forwarded]. [Caller.Finish] returns the slot and
// writes the audit record.
//
// A browser has the key inside the token of a console session: see console_session.go.
//
// KEDA's scaler has its key in the request, so api reads that request first. The other steps are the same.
//
// A call without a key is admitted with all permissions until the cluster requires keys. It can never
// manage keys, because anybody could otherwise create a key that stays valid after keys are required.
//
// # The table
//
// The table is an immutable index of meta's access records. If meta's view is newer than the table, a call rebuilds the
// table first, so a node enforces a change as soon as it has applied it. Each valid secret has a lifetime, which ends
// when the secret is revoked, expires or is replaced. The open calls that were admitted with that secret end with it.
package access
