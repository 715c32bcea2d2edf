// Package client is the Go library for Waystation, a replicated message queue that delivers packets in order
// per repository.
//
// A [Packet] is one message. Its repository is its ordering key, like a message group in SQS or a key in
// Kafka. A consumer group is a named set of workers that together process every packet, or every packet
// that matches the group's filter. docs/glossary.md defines the other terms.
//
//	c, err := client.Dial(ctx, "node1:7400,node2:7400,node3:7400")
//	if err != nil {
//		return err
//	}
//	defer c.Close()
//
//	_, err = c.Publish(ctx, &client.Packet{RepoID: "acme/api", Content: patch})
//	if err != nil {
//		return err
//	}
//
//	// Work blocks until ctx ends.
//	return c.Work(ctx, "indexer", func(ctx context.Context, d *client.Delivery) error {
//		return index(ctx, d.RepoID, d.Content)
//	}, client.WithRepos("acme/*"))
//
// A [Client] is safe for concurrent use. Create one and share it.
//
// # Publishing
//
// There are four ways to publish:
//
//   - [Client.Publish] sends one packet and waits for its receipt.
//   - [Client.PublishAsync] keeps many packets in flight, and [Client.Flush] waits for them. This is the
//     fastest way.
//   - [Client.PublishBatch] sends packets of one repository. If a packet is refused, no later packet of the
//     batch is accepted.
//   - [Client.Call] publishes a packet and waits for a worker's result.
//
// A [Receipt] means that the packet is synced to disk on a majority of its partition's replicas. Until then
// the client keeps the packet, and resends it if the node is overloaded or the connection is lost.
// [WithWindow] limits how many packets may wait, and [WithRetry] sets the delays.
//
// The client assigns a number to each packet that it sends to a repository, except in [Client.Call]. The
// cluster therefore stores each packet only once, and in the order of the calls. This holds in spite of
// pipelining, retries, lost connections and node restarts. Concurrent calls from several goroutines have no
// defined order. To also deduplicate across restarts of your program, or between programs, set
// Packet.PacketID.
//
// # Working
//
// [Client.Work] calls a [Handler] for each packet of a consumer group. Packets of one repository are
// handled one at a time and in order. Different repositories are handled concurrently. The handler's return
// value settles the packet:
//
//   - nil: the packet is done.
//   - An error from [Dead]: the packet becomes a dead letter at once.
//   - Any other error, or a panic: the packet is retried after a back-off, until the group's attempts are
//     used up. See also [RetryAfter], [Uncharged], [Unstarted], [HoldTenant] and [HoldGroup].
//
// [Client.WorkBatch] passes several packets of one repository to each call of a [BatchHandler]. Use
// [AllOrNothing] if the handler commits them in one transaction. [Client.WorkAcross] passes packets of
// different repositories to each call, for example to batch requests to a model on a GPU.
//
// Besides its result, a handler can report its real cost ([Delivery.SetCost]), write live output
// ([Delivery.Output]), and publish the next step together with its settlement ([Delivery.Then]).
//
// A worker holds a lease on each repository that it works on. The client renews the leases of running and
// waiting packets. If a lease is lost, the handler's context ends with the cause [ErrLeaseLost].
//
// [WithPacketTimeout] and [WithFallback] protect the worker from a service that its handler calls.
// [WithCircuitBreaker], [WithRateLimit], [WithAdaptiveConcurrency] and [WithSlowStart] protect that service
// from the worker.
//
// # Delivery is at least once
//
// A handler may run twice for one packet, because a settlement can be lost with the connection or the
// process. To make an effect happen exactly once, store [Delivery.Key] in the same transaction as the
// effect.
//
// A paused worker can also outlive its lease. To block its late writes, send Delivery.LeaseToken with each
// write to another system. That system must remember the highest token for each repository, and refuse
// lower tokens.
//
// # Errors
//
// A refusal by the cluster is an [*Error]. Use [ErrorCode] or [errors.As] to read its code. If the caller's
// context ends first, the error wraps the context's cause. The code [CodeUnknown] means that the request
// may have taken effect.
//
// # Choosing nodes
//
// Every node accepts every request. Give [Dial] several addresses, so that the client can start while one
// node is down. The client discovers the other nodes by itself. Behind a NAT, list all nodes, because the
// addresses that they advertise are not reachable.
//
// The client measures the round trip to each node. Calls and workers use the near nodes, whatever the order
// of the addresses. If the near nodes fail or stop answering, the client switches to other nodes within
// about 1.5 s. It switches back when the near nodes recover. Workers keep their leases through such a move.
//
// The client sends each packet directly to the leader of its partition. That saves a hop, and the failure
// of another node does not delay the packet. When the leader changes, the client waits up to 150 ms plus
// two round trips for outstanding answers, and then switches to the new leader. The client uses a
// discovered node only after that node has identified itself as a member of the cluster. If a leader is
// unreachable, a near node forwards the packets.
//
// # Inspection and administration
//
//   - Packets and results: [Client.Lookup], [Client.AllPackets], [Client.Result].
//   - Live output: [Client.Follow], [Client.FollowCall].
//   - Taking a packet back: [Client.Cancel], [Client.CancelID], [Client.CancelInGroup].
//   - Why a repository is not making progress: [Client.Repository].
//   - Dead letters: [Client.AllDeadLetters], [Client.RedriveDeadLetters], [Client.DiscardDeadLetters].
//   - Consumer groups: [Client.CreateGroup], [Client.UpdateGroup], [Client.CreateSharedLimit], [Client.Workers].
//   - Nodes: [Client.Cluster], [Client.DrainNode], [Client.RemoveNode].
//   - Zones: [Client.Zones], [Client.PreferZones], [Client.DrainZone], [Client.UndoDrainZone].
//
// # Logs, metrics and tests
//
// Without [WithLogger], the client logs only that it has met another cluster, or created a group with a comma in a pattern. [WithObserver] adds hooks for
// metrics and traces. Package [github.com/waystation/waystation/client/clienttest] runs a node inside a test.
//
// # Reading the source
//
// publisher.go explains the publishing pipeline from end to end. For workers, start with worker.go.
package client
