package repository

import (
	"encoding/hex"
	"hash/crc32"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/envelope"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/testkit"
)

func scheduledOf(id, revision uint64, atMs int64, p *PublishPacket) func(*EntryBuilder) {
	return func(e *EntryBuilder) {
		e.AddScheduled(&Scheduled{ID: id, Revision: revision, Time: ScheduleTime{AtMs: atMs, Local: "L"}, Repo: []byte("a"), Packet: *p})
	}
}

func syncSchedulesOf(revision uint64, dropped ...uint64) func(*EntryBuilder) {
	return func(e *EntryBuilder) { e.AddSyncSchedules(revision, dropped) }
}

func newScheduleCluster(t *testing.T) *testCluster {
	c := newCluster(t)
	c.do(settings(func(c *Config) { c.BacklogPackets = 3 }, nil))
	c.do(backfillOf(1, 10))
	return c
}

func (c *testCluster) scheduled(id, revision uint64, atMs int64) Code {
	return c.do(scheduledOf(id, revision, atMs, packet("tick"))).Scheduled[0].Code
}

func TestScheduledTimeIsPublishedOnce(t *testing.T) {
	c := newScheduleCluster(t)
	testkit.Equal(t, "first", c.scheduled(7, 7, 100), OK)
	c.replicas[0].restart()
	testkit.Equal(t, "again, earlier, another schedule", answer(c.scheduled(7, 7, 100), c.scheduled(7, 7, 99), c.scheduled(5, 7, 100)), answer(Duplicate, Duplicate, OK))
	twice := scheduledOf(7, 7, 200, packet("tick"))
	testkit.Equal(t, "twice in one entry", c.do(together(twice, twice)).Scheduled, []ScheduledResult{{7, 3, OK}, {7, 0, Duplicate}})
	testkit.Equal(t, "packets", c.retainedSeqs("a"), []Seq{1, 2, 3})

	testkit.Equal(t, "full", c.scheduled(7, 7, 300), BacklogFull)
	testkit.Equal(t, "the refused time is not stored", testkit.Must(c.first().ScheduleTime(7)), ScheduleTime{AtMs: 200, Local: "L"})
	c.complete(1, "a", 3)
	testkit.Equal(t, "tried again", c.scheduled(7, 7, 300), OK)
}

func TestScheduledPacketSharesAnEntry(t *testing.T) {
	c := newScheduleCluster(t)
	tick := packet("tick")
	tick.RawCRC = crc32.Checksum(tick.Raw, crc32.MakeTable(crc32.Castagnoli))
	res := c.do(together(scheduledOf(7, 7, 100, tick), publishOf("a", packet("own"))))
	testkit.Equal(t, "results", answer(res.Scheduled, res.Publish), answer([]ScheduledResult{{7, 1, OK}}, []PublishResult{{Seq: 2}}))
	var got []string
	for _, p := range c.mustGrant(1, "a", 9).Packets {
		got = append(got, c.payload(c.replicas[0], p.Ref))
	}
	testkit.Equal(t, "delivered", got, []string{"tick", "own"})
	got = nil
	others, err := EachPacket(entry(1, scheduledOf(7, 7, 100, tick)), func(_ namespace.ID, _ int, p []byte) error { got = append(got, string(p)); return nil })
	testkit.Equal(t, "lost entry", answer(got, others, err), answer([]string{"tick"}, 0, nil))
}

func TestOlderRevisionOfSchedulesIsRefused(t *testing.T) {
	c := newScheduleCluster(t)
	c.scheduled(7, 8, 100)
	c.do(syncSchedulesOf(7, 7))
	testkit.Equal(t, "an outdated leader drops nothing", testkit.Must(c.first().ScheduleIDs()), []uint64{7})
	c.do(syncSchedulesOf(9, 7))
	c.replicas[0].restart()
	testkit.Equal(t, "deleted", answer(c.scheduled(7, 8, 200), c.records(record.TableScheduleTime), c.retainedSeqs("a")), answer(Stale, []int{0}, []Seq{1}))
}

func TestGoldenSchedules(t *testing.T) {
	add := together(scheduledOf(7, 8, 300, &PublishPacket{Raw: []byte("x"), RawCRC: 1, ContentCRC: 2}), syncSchedulesOf(9, 5, 6))
	testkit.Equal(t, "commands", hex.EncodeToString(entry(1, add)[envelope.Size:]),
		"240117000000"+"0708ac02014c"+"016101000000"+"0001000000020000000178"+"250103000000"+"090506")
	c := newScheduleCluster(t)
	c.do(add)
	var records []string
	for k, v := range c.replicas[0].state.all() {
		if k[2] == record.TableScheduleTime || k[2] == record.TableScheduleRevision {
			records = append(records, hex.EncodeToString([]byte(k[2:]))+"="+hex.EncodeToString(v))
		}
	}
	testkit.Equal(t, "records", records, []string{"250000000000000007=01ac02014c", "26=0000000000000009"})
}
