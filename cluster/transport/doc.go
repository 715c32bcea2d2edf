// Package transport carries raft messages, snapshots and clock readings between the nodes of a cluster, over its own
// TCP connections. It passes gRPC connections that arrive on the same port to a gRPC server. Open transport.go first;
// peer.go and send.go dial and write, accept.go and receive.go accept and read.
//
// # Connections
//
//	A ── raft connection, dialled by A ───────► B   messages, pings; B returns pongs
//	A ◄────── raft connection, dialled by B ─── B
//	A ── snapshot connection, one for each ───► B   header, chunks, end; B returns the turn and the result
//	A ── append connection, if B is far ──────► B   the partitions' appends; B returns keepalives
//	A ── receivers' connections, if B is near ► B   some partitions' appends each; B returns keepalives
//
// A connection carries messages in one direction, from the node that dialled it. Only small control frames go back: the
// reply to the hello, pongs, the permission to send a snapshot (its turn), and the snapshot's result. Both ends can
// therefore detect a dead peer whose sockets are still open: the dialler misses the pongs, and the acceptor misses the
// pings. Each snapshot has its own connection, so raft messages never wait behind a snapshot.
//
// A node receives one snapshot at a time. The sender prepares nothing until the receiver says that it is this
// snapshot's turn. If the turn does not come within Config.SnapshotWait, the receiver answers that it is busy, and the
// sender may ask again. Neither end counts a busy answer as a failure.
//
// # Rests
//
// If [Transport.AllowRest] permits it, an unused connection pauses its pings for a few seconds (pinger.go). The last ping
// announces the rest, so that the acceptor keeps waiting. A rest does not count as silence. It ends early when a message is
// sent, when [Transport.MarkUsed] is called, when the peer connects anew, or when a ping to any other peer has had no pong. A detour
// never rests.
//
// # Receivers
//
// A node with many cores announces several receivers in its hello. A near peer then divides the groups among that many
// connections, of which the first is the raft connection (receivers.go). A group keeps its connection, and so its order.
// If a receiver's connection cannot be opened, its groups use the raft connection until that ends.
//
// # Far peers
//
// A peer is far if its round trip is long or its link has little bandwidth (far.go). The partitions' appends then use a
// connection of their own (appendconn.go), so that pings and heartbeats never wait behind appends in a queue or a
// socket. The appends wait in the far queue (farqueue.go), whose memory is limited. Entries that do not fit are read
// from the log later, when the link has room. When appends switch from one connection to the other, an append may
// overtake an earlier append. A far peer's snapshots follow each other on one connection, and only the first waits for
// its turn (snapseries.go). While no append connection can be opened, the peer is treated as near.
//
// # Detours
//
//	A ──► B ──► C   while A and C do not reach each other
//
// When a connection times out or cannot be opened, the dialler asks other nodes to relay the connection (detour.go,
// relay.go). Appends, snapshots and [Transport.DialPort] then take the same path. The detour ends once the direct link
// has worked for the time Config.DetourHold, so an unstable link is not used.
//
// # Wire format
//
// Both sides start with a [Hello]. Its layout is the same in all protocol versions, so that incompatible builds can
// report their incompatibility. Network frames follow (frame.go): length, kind, CRC32C, body. A damaged frame closes
// its connection.
//
// Raft messages use the protobuf encoding, with a hand-written encoder and decoder (encode.go, decode.go). Decoding
// takes four allocations per message, whereas the protobuf library takes 12 to 91. A large entry's payload goes from
// raft's memory to the socket without a copy. The receiver reads the payloads into one allocation per message.
//
// # Order and loss
//
// A group's append messages to a peer arrive in the order of Send, or not at all. All other messages (heartbeats,
// votes, responses) are small, have their own queue and are sent first, so they may overtake appends. Raft tolerates
// that. Without this priority, heartbeats could wait behind 64 MiB of appends, and the followers would start an
// election. A message is dropped and counted if it exceeds a limit. The same happens to appends and vote requests for
// an unreachable peer. Raft resends dropped messages.
//
// # Coalescing
//
// One goroutine per connection writes the queued messages in one frame. A routine heartbeat or its response does not wake
// that goroutine. Such a message waits for [Transport.Flush], so that the heartbeats of all groups share a frame. Any
// other message, and any ping, causes a write at once, and that write includes the waiting heartbeats.
//
// # Clocks
//
// Pings and pongs carry their sender's wall clock and disk headroom. Each node measures its peers' clocks against its
// own monotonic clock, so a jump of its own wall clock does not affect the measurements. See [Transport.Clock].
package transport
