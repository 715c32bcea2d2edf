// Package sqs carries out the actions of Amazon SQS. It reaches the node only through the public API, so every action has
// the permissions, limits and audit of the calls that it makes. protocol.go and http_request.go connect it to the HTTP port.
// Package awswire has the protocols.
//
// The package stores nothing itself, so any node can serve any request:
//
//	an account           is a namespace (address.go)
//	a queue              is a group that takes the repositories below a prefix of its own (queue.go)
//	attributes and tags  are labels of that group (attributes.go, tags.go, policy.go)
//	a message            is a packet (message.go), which is unordered in a standard queue (send.go)
//	a message group      is a repository
//	a visibility timeout is a lease (receive.go), and a receipt handle has the lease's token (handle.go, settle.go)
//	a dead-letter queue  gets a copy of the packet, and then the original is settled (redrive.go, move.go)
//	a move task          runs on one node (task_run.go), writes its state to a label (task.go), and is resumed by any node (task_resume.go)
//
// metrics.go has the counters of each queue.
//
// The texts of errors are those of AWS wherever they are known, because some programs match them.
package sqs
