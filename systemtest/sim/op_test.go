package sim

import (
	"fmt"
	"strconv"
	"strings"
)

// opKind is the type of an op. The comments explain the op's arguments a, b, c and n.
type opKind uint8

const (
	opTick            opKind = iota // node a counts n ticks
	opDeliver                       // n messages from a to b arrive, starting at queue index c
	opDrop                          // the message from a to b at index c is lost
	opDuplicate                     // the message from a to b at index c is duplicated
	opCut                           // the link from a to b goes down
	opReconnect                     // the link from a to b comes back up
	opWrite                         // node a writes at most n items to its log, in one batch
	opSync                          // node a syncs its log
	opApply                         // node a applies at most n entries
	opPropose                       // the leader of group b on node a proposes an entry
	opSpill                         // node a spills at most n entries of group b
	opTruncate                      // node a starts to truncate n percent of group b's applied entries; c: ignore lagging replicas
	opFlush                         // node a flushes its state and completes truncations
	opMaintain                      // the leader of group b on node a queues due maintenance, limited to n items
	opRead                          // node a reads a payload of group b, chosen by n
	opVerify                        // node a's state of group b is compared with what was committed
	opCrash                         // node a crashes; n chooses the unsynced writes that survive
	opStart                         // node a starts
	opPowerLoss                     // all nodes lose power
	opClock                         // node a's wall clock jumps by n-2^32 milliseconds
	opTransfer                      // node a transfers the leadership of group b to node c
	opSend                          // producer a sends a frame, chosen by n
	opRequest                       // the oldest request of client a's stream b arrives
	opReply                         // the oldest reply to client a arrives
	opBreakStream                   // client a breaks its stream and connects to node b
	opRestart                       // producer a restarts with a new epoch and connects to node b
	opPull                          // worker a asks for work
	opSettle                        // worker a sends a settlement, chosen by n
	opRenew                         // worker a renews a lease, chosen by n
	opMove                          // the leader of group b on node a takes a step towards the placement map
	opAdmin                         // an operator drains, undrains, removes, wipes or joins node a, chosen by n
	opJoin                          // node a asks node b to admit it; n chooses whether the reply is lost
	opReconcile                     // node a starts and deletes replicas as the map says; n chooses a crash point
	opPlace                         // node a computes the placement map, if it leads meta
	opCall                          // node a tries its meta call b
	opDeliverCall                   // the call message at index a arrives; b: it is lost
	opSnapshot                      // node a takes a snapshot that raft has requested
	opDeliverSnapshot               // the snapshot at index a arrives; b: it is lost
	opInstall                       // node a runs the next step of group b's snapshot install
	opRollback                      // the stopped node a gets an older log
	opFlip                          // a bit of group b's log or state flips on node a, chosen by n
	opPeerExited                    // node a is notified that node b's process has exited
	opDeadLetter                    // the leader of group b on node a redrives or discards a dead letter, chosen by n; c: a blocking one
	opKillWorker                    // worker a dies; if already dead, it restarts or is replaced, chosen by n
	opUseForeignLease               // worker a settles, renews or requests another worker's lease, chosen by n
	opDeleteGroup                   // a consumer group, chosen by n, is deleted; the leader of group b on node a learns it first
	opRestore                       // the stopped node a starts on an old copy of its data folder
	opFetch                         // node a reads the entries of its fetch job b, or reports them if they are read
	opManage                        // an operator acts through the leader of group b on node a, chosen by n
	opDeliverLoan                   // deliver loan message number a; node c gets it if that node is a leader; b selects the outcome
	opWriteOutput                   // worker a writes live output; n selects the write
	opFollow                        // a reader reads live output from node a; n selects the reader
	opSendUnordered                 // send an unordered packet to the leader of group b on node a; n selects the packet
	opZoneFault                     // inject fault c into zone a; b is the other zone of a cut link; n selects the unsynced writes that survive
	opSetZones                      // node a asks meta to prefer the zones in b and drain the zones in c; each decimal digit is one zone
	opAskForSplits                  // node a asks meta for more partitions; b: it withdraws the request
	opSplit                         // node a takes its next steps in a split; n chooses a crash point
	opRaise                         // node a asks meta for the newest feature level
	opStateful                      // the leader of group b on node a works on states, timers and sends; n chooses how
	opKindCount
)

// opKindNames are the names of the ops in scripts, in the order of the constants. The scripts in
// testdata depend on them.
var opKindNames = [opKindCount]string{
	"tick", "deliver", "drop", "double", "cut", "mend", "write", "sync", "apply", "propose", "spill", "truncate",
	"flush", "chores", "read", "verify", "crash", "start", "power", "clock", "transfer", "send", "request", "reply", "break", "restart", "pull", "settle", "renew",
	"move", "admin", "join", "keep", "draw", "call", "mail", "photo", "carry", "install", "rollback", "flip", "gone", "dead",
	"die", "meddle", "endgroup", "restore", "fetch", "manage", "loan", "output", "follow", "unordered", "zonefault", "zones",
	"grow", "split", "raise", "stateful",
}

// op is one event. n seeds any random choice that the op makes.
type op struct {
	kind    opKind
	a, b, c int
	n       uint64
}

func (o op) String() string {
	return fmt.Sprintf("%s %d %d %d %d", opKindNames[o.kind], o.a, o.b, o.c, o.n)
}

func parseOp(line string) (op, error) {
	f := strings.Fields(line)
	if len(f) != 5 {
		return op{}, fmt.Errorf("parse op %q: %d fields", line, len(f))
	}
	var o op
	for o.kind = 0; o.kind < opKindCount && opKindNames[o.kind] != f[0]; o.kind++ {
	}
	if o.kind == opKindCount {
		return op{}, fmt.Errorf("parse op %q: unknown kind", line)
	}
	for i, p := range []*int{&o.a, &o.b, &o.c} {
		v, err := strconv.Atoi(f[i+1])
		if err != nil {
			return op{}, fmt.Errorf("parse op %q: %w", line, err)
		}
		*p = v
	}
	var err error
	o.n, err = strconv.ParseUint(f[4], 10, 64)
	return o, err
}
