package replica

import (
	"fmt"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/storage"
)

func TestJobIsEmptyOnlyWithoutAnyWrite(t *testing.T) {
	for i, job := range []AppendJob{{Sync: true}, {Entries: entriesOf(6, 6)}, {HardState: &storage.HardState{}}, {Install: &Install{}}} {
		equal(t, fmt.Sprintf("%+v is empty", job), fmt.Sprint(i == 0), job.Empty())
	}
}

func TestEntriesAreSentTogetherAndBeforeTheyAreWritten(t *testing.T) {
	r := three(t).nodes[1].core
	r.ReportUnreachable(3)
	equal(t, "proposed", "<nil> <nil> <nil>", r.Propose(6, []byte("a")), r.Propose(6, []byte("b")), r.Propose(6, []byte("c")))
	jobs, _ := r.Ready()
	equal(t, "entries, unchanged terms, messages", "3 [] 4", len(jobs.Append.Entries), jobs.Append.Terms, len(jobs.Send))
	equal(t, "response", "<nil>", r.Step(messageTo(r, pb.MsgAppResp, 3, 6, 7, 0)))
	jobs, _ = r.Ready()
	equal(t, "messages with the rest, their entries", "1 2", len(jobs.Send), len(jobs.Send[0].GetEntries()))
}

func TestEntriesReplaceTheDelayedAppendToTheirReplica(t *testing.T) {
	r := restarted(t, nil)
	send := func(to uint64, entries ...*pb.Entry) bool {
		return r.sendNowOrDelay(&pb.Message{To: &to, Entries: entries})
	}
	equal(t, "sent at once", "false false true true", send(2), send(3), send(2, &pb.Entry{}), send(2, &pb.Entry{}))
	r.Tick(1)
	equal(t, "sent at the tick, to, left", "1 3 0", len(r.outbox), r.outbox[0].GetTo(), len(r.delayedAppends))
}

func TestReadWaitsWhileTheFirstEntryOfTheTermIsUnknown(t *testing.T) {
	r := three(t).nodes[1].core
	r.termStart = 0 // as between the election and the next Ready
	equal(t, "read, waiting, established", "<nil> [1] false", r.ReadIndex(1), r.pendingReads, r.Status().Established)
}
