package replica

import (
	"io"
	"log"
	"maps"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/entrycache"
	"github.com/waystation/waystation/storage"
)

// testReplica is a replica with its disk and its pending jobs.
type testReplica struct {
	id      storage.ReplicaID
	disk    *fakeLog
	core    *Replica
	state   appliedState
	staged  *appliedState
	appends []*AppendJob
	applies []*ApplyJob
	snaps   []*pb.Message
	reads   uint64
	late    bool // Config.DelayCommits
	begun   uint64
	acked   []Acked
	backup  *testReplica // a copy of log and state, like a disk image
}

// takeBackup copies disk and state.
func (m *testReplica) takeBackup() {
	d := *m.disk
	d.entries = maps.Clone(d.entries)
	m.backup = &testReplica{disk: &d, state: m.state, acked: m.acked}
}

// rollBack puts the copy back.
func (m *testReplica) rollBack() {
	m.disk, m.state, m.acked = m.backup.disk, m.backup.state, m.backup.acked
	m.takeBackup()
}

// fetch executes a fetch job.
func (m *testReplica) fetch(j *FetchJob) error {
	entries, err := m.disk.Entries(0, j.From, j.To, j.MaxBytes)
	return m.core.Fetched(j, entries, err)
}

// appliedState is what was applied.
type appliedState struct {
	words   []string
	applied storage.LogPosition
	conf    []byte
}

func newMachine(id storage.ReplicaID) *testReplica {
	return &testReplica{id: id, disk: &fakeLog{entries: map[uint64]storage.Entry{}}}
}

func (m *testReplica) start(cacheBytes int64, join, held bool) error {
	m.appends, m.applies, m.snaps = nil, nil, nil
	found := StoredState{
		Recorded: m.disk.recorded, Replica: m.id, Truncated: m.disk.truncated,
		HardState: m.disk.hard, Last: m.disk.last(), Applied: m.state.applied.Index, Conf: m.state.conf,
		InstallMarker: m.disk.marker, Join: join,
	}
	found.Terms, _ = ParseTerms(m.disk.terms)
	start, err := Reconcile(m.id, found)
	if err != nil {
		return err
	}
	if start.Fresh {
		m.disk.recorded, m.disk.truncated, m.disk.hard = true, start.Truncated, start.HardState
		if !join { // these groups are made with several voters at once
			start.Conf, err = ParseConf(m.state.conf)
		}
	}
	if start.RedoInstallLog {
		m.disk.reset(start.Truncated, start.HardState)
	}
	if start.DropInstallMarker {
		m.disk.marker = storage.LogPosition{}
	}
	m.staged = nil
	if err != nil {
		return err
	}
	c := quietConfig()
	c.ID, c.Start, c.Log, c.Cache, c.DelayCommits = m.id, start, m.disk, entrycache.New(cacheBytes), m.late
	c.HoldAtStart, c.Acked, c.StartedAt = held, m.acked, m.begun
	m.core, err = New(c)
	return err
}

// quietConfig returns a Config that discards raft's log lines. Failed assertions in raft still panic.
func quietConfig() Config {
	c := DefaultConfig()
	c.Logger = &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)}
	return c
}
