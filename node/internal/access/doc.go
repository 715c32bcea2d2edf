// Package access decides who may make a call. Start with rules.go, which has the rule of every call, then read caller.go. This package only
// enforces the access records. Package keys changes them.
//
// # A call from end to end
//
// Package api creates a [Caller] for each call, before it reads the request. [Caller.Identify] checks the connection, and finds the key in
// the table of the [Gate]. [Caller.Enter] checks the call's rule and the namespace. It also takes a connection slot and a request slot,
// which are limited. Package api then parses the request, and asks the Caller whether each named repository or group is allowed. A
// forwarded call carries the key's id, and the partition's leader repeats the checks with [Gate.Forwarded]. At the end, [Caller.Finish]
// releases the request slot and writes the audit record.
//
// A browser sends the key inside the token of a console session: see console_session.go. The autoscaler KEDA sends the key inside the
// request, so package api reads KEDA's request first. A client of SQS signs with its key: see signer.go. A caller may also send an
// issuer's token: see token.go, and company_login.go for the console. The other steps are the same.
//
// Until the cluster requires keys, a call without a key has all permissions except one: it cannot manage keys. Otherwise anybody could
// create a key that stays valid after keys are required.
//
// # The table
//
// The table is an immutable index of the access records that are stored in meta. If the node's view of meta is newer than the table, a call
// first rebuilds the table. So a node enforces a change as soon as it has applied the change. When a key's secret is revoked, expires or is
// replaced, the node ends all open calls that it admitted with that secret.
package access
