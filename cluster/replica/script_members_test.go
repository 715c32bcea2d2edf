package replica

import (
	"errors"
	"fmt"
	"strings"

	"github.com/cockroachdb/datadriven"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/storage"
)

func (m *testReplica) conf() Conf {
	c, err := ParseConf(m.state.conf)
	if err != nil {
		panic(err)
	}
	return c
}

// join adds an empty replica.
func (s *scriptRunner) join(d *datadriven.TestData) error {
	var id uint64
	d.ScanArgs(s.t, "id", &id)
	m := newMachine(storage.ReplicaID(id))
	s.nodes[m.id] = m
	s.ids = append(s.ids, m.id)
	return m.start(s.cache, true, false)
}

// conf proposes changes as raft's own tests write them: v2 l3 r1.
func (s *scriptRunner) conf(d *datadriven.TestData, m *testReplica) error {
	changes, err := pb.ConfChangesFromString(d.Input)
	if err != nil {
		return err
	}
	cc := &pb.ConfChangeV2{Changes: changes}
	if d.HasArg("explicit") {
		cc.Transition = pb.ConfChangeTransitionJointExplicit.Enum()
	}
	return m.core.ProposeConf(m.core.rn.BasicStatus().GetTerm(), cc)
}

// carry stages one replica's state on another and steps the snapshot's message.
func (s *scriptRunner) carry(from, to *testReplica, m *pb.Message) error {
	staged := from.state
	to.staged = &staged
	m = proto.Clone(m).(*pb.Message)
	m.Snapshot = SnapshotOf(from.state.applied, from.conf(), from.core.Status().Terms)
	return to.core.StepSnapshot(m)
}

// snapshot sends, or fails, the oldest snapshot that a replica has requested.
func (s *scriptRunner) snapshot(d *datadriven.TestData, out *strings.Builder) error {
	m := s.node(d)
	if len(m.snaps) == 0 {
		return errors.New("no snapshot is wanted")
	}
	x := m.snaps[0]
	m.snaps = m.snaps[1:]
	to := s.nodes[storage.ReplicaID(x.GetTo())]
	if d.HasArg("lost") {
		m.core.ReportSnapshot(to.id, false)
		return nil
	}
	err := s.carry(m, to, x)
	if !d.HasArg("silent") {
		m.core.ReportSnapshot(to.id, err == nil)
	}
	fmt.Fprintf(out, "snapshot of %d sent to %d\n", m.state.applied.Index, to.id)
	return err
}

// write does an append job.
func (m *testReplica) write(j *AppendJob) {
	if j.Install != nil {
		for _, step := range InstallSteps() {
			m.step(j, step)
		}
		return
	}
	m.disk.write(j)
}

func (m *testReplica) step(j *AppendJob, step InstallStep) {
	switch step {
	case InstallMark:
		m.disk.marker, m.disk.terms = j.Install.To, j.Terms.Marshal()
	case InstallState:
		m.state, m.staged = *m.staged, nil
	case InstallLog:
		m.disk.reset(j.Install.To, *j.HardState)
		m.disk.write(&AppendJob{Entries: j.Entries})
	}
}

// install executes only the first steps of the pending install, to simulate a crash.
func (s *scriptRunner) install(d *datadriven.TestData, m *testReplica, out *strings.Builder) {
	var n int
	d.ScanArgs(s.t, "steps", &n)
	if len(m.appends) == 0 || m.appends[0].Install == nil {
		fmt.Fprintln(out, "nothing to install")
		return
	}
	for _, step := range InstallSteps()[:n] {
		m.step(m.appends[0], step)
		fmt.Fprintln(out, step)
	}
}
