package groupcontrol

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/partition"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const nowMs = 10_000_000

// leaders stands for the leaders of three partitions on other nodes.
type leaders struct {
	*Control
	mu       sync.Mutex
	group    repository.GroupID
	index    uint64
	timeMs   int64
	keepMs   uint64
	deleted  int64          // each partition's answer about the packets since a seek's time
	failures map[string]int // how many calls fail, by "count 1" or "mark 1"
	layout   partition.Layout
	splitAt  string // the call that finds its partition split
	marks    [9][]*peerv1.MarkGroupRequest
}

func withLeaders(t *testing.T, test func(t *testing.T, l *leaders)) {
	t.Helper()
	testkit.Bubble(t, func(t *testing.T) {
		l := &leaders{layout: partition.Layout{Initial: 3}, group: 4, index: 10, timeMs: 1000, failures: map[string]int{}}
		l.Control = New(Config{
			Cluster: "c", Layout: l.currentLayout, CallLeader: l.call, NowMs: func() int64 { return nowMs },
			Group:        func(context.Context, string) (repository.GroupID, error) { return l.group, nil },
			FeatureLevel: func() uint32 { return feature.Oldest },
			Settings:     func(repository.GroupID) repository.GroupConfig { return repository.GroupConfig{} },
		})
		test(t, l)
	})
}

func (l *leaders) currentLayout() partition.Layout {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.layout
}

func (l *leaders) call(_ context.Context, p repository.PartitionID, _ string, req proto.Message, resp any) (bool, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	what := fmt.Sprint("count ", p)
	if x, ok := req.(*peerv1.MarkGroupRequest); ok {
		what, l.marks[p] = fmt.Sprint("mark ", p), append(l.marks[p], x)
	} else if counted, ok := resp.(*peerv1.CountChangeResponse); ok {
		counted.DeletedSince = l.deleted
	} else {
		proto.Merge(resp.(proto.Message), &peerv1.CountGroupResponse{Packets: 2, Counting: p == 1, Index: l.index + uint64(p), TimeMs: l.timeMs + int64(p), KeepMs: l.keepMs})
	}
	if what == l.splitAt {
		l.layout = l.layout.AfterSplit()
		return false, refuse.NotLeader
	}
	if l.failures[what]--; l.failures[what] >= 0 {
		return false, refuse.NotLeader
	}
	return false, nil
}

func (l *leaders) purgeWith(t *testing.T, mark string) (*waystationv1.PurgeGroupResponse, error) {
	return l.PurgeGroup(t.Context(), &waystationv1.PurgeGroupRequest{Group: "g", Mark: mark})
}

func wantError(t *testing.T, err error, words ...string) {
	t.Helper()
	for _, w := range words {
		if err == nil || !strings.Contains(err.Error(), w) {
			t.Errorf("got %v, want an error with %q", err, w)
		}
	}
}

func (l *leaders) wantUnchanged(t *testing.T) {
	t.Helper()
	if len(l.marks[0])+len(l.marks[1])+len(l.marks[2]) > 0 {
		t.Errorf("there are marks: %v", l.marks)
	}
}

func TestPurgeUsesTheMomentOfTheCount(t *testing.T) {
	withLeaders(t, func(t *testing.T, l *leaders) {
		l.failures["count 2"], l.failures["mark 1"] = 3, 2
		counted, err := l.purgeWith(t, "")
		if err != nil || counted.GetPackets() != 6 || !counted.GetCounting() || counted.GetPurged() {
			t.Fatalf("count: %v, %v", counted, err)
		}
		l.wantUnchanged(t)
		l.index, l.timeMs = 50, 5000
		if x, err := l.purgeWith(t, counted.GetMark()); err != nil || x.GetPackets() != 6 || !x.GetPurged() || len(l.marks[1]) != 3 {
			t.Fatalf("purge: %v, %v, %v", x, err, l.marks)
		}
		for p, list := range l.marks {
			want := &peerv1.MarkGroupRequest{
				Partition: uint32(p), Group: 4, Request: l.marks[0][0].GetRequest(), Kind: uint32(repository.MarkPurge), AtMs: 1000 + int64(p), Index: 10 + uint64(p),
			}
			for _, got := range list {
				if !proto.Equal(got, want) || got.GetRequest() == 0 {
					t.Errorf("got %v, want %v", got, want)
				}
			}
		}
	})
}

func TestPurgeIsRefusedBeforeAnythingChanges(t *testing.T) {
	for want, change := range map[string]func(l *leaders, mark *string){
		"is incomplete":            func(_ *leaders, mark *string) { *mark = (*mark)[1:] },
		"not made by this cluster": func(l *leaders, _ *string) { l.layout.Initial++ },
		"lies in the future":       func(_ *leaders, mark *string) { *mark = (&count{group: 4, positions: make([]position, 4)}).encode("c") },
		"another group":            func(l *leaders, _ *string) { l.group++ },
		"in the future":            func(l *leaders, _ *string) { l.index-- },
		"after a restore":          func(l *leaders, _ *string) { l.timeMs-- },
		"nothing has changed":      func(l *leaders, _ *string) { l.failures["count 1"] = 1 << 20 },
	} {
		withLeaders(t, func(t *testing.T, l *leaders) {
			counted, _ := l.purgeWith(t, "") // a missing mark fails below
			mark := counted.GetMark()
			change(l, &mark)
			_, err := l.purgeWith(t, mark)
			wantError(t, err, want)
			l.wantUnchanged(t)
		})
	}
}

func TestFailureHalfWayNamesTheRemedy(t *testing.T) {
	withLeaders(t, func(t *testing.T, l *leaders) {
		l.failures["mark 1"], l.failures["mark 2"] = 1<<20, 1<<20
		counted, _ := l.purgeWith(t, "") // a missing mark fails below
		_, err := l.purgeWith(t, counted.GetMark())
		wantError(t, err, "2 of 3 partitions did not confirm (partition 1: "+refuse.NotLeader.Error(), "the same mark")
		_, err = l.SeekGroup(t.Context(), &waystationv1.SeekGroupRequest{Ago: durationpb.New(time.Hour)})
		wantError(t, err, "seek again to 1970-01-01T01:46:40Z")
		if len(l.marks[0]) != 2 || l.marks[0][0].GetRequest() == l.marks[0][1].GetRequest() {
			t.Errorf("want one mark for each request: %v", l.marks[0])
		}
	})
}

func TestSeekTimes(t *testing.T) {
	at := func(ms, ns int64) *timestamppb.Timestamp {
		return timestamppb.New(time.UnixMilli(ms).Add(time.Duration(ns)))
	}
	for _, c := range []struct {
		to             *timestamppb.Timestamp
		ago            *durationpb.Duration
		keep           time.Duration
		leaderMs, want int64
		text           string // of the error, if want is negative
	}{
		{ago: durationpb.New(0), want: nowMs},
		{ago: durationpb.New(0), leaderMs: nowMs + 50, want: nowMs + 53},
		{ago: durationpb.New(time.Hour), want: -1, text: "`namespace set default --keep DURATION`"},
		{ago: durationpb.New(time.Hour), keep: time.Hour, want: nowMs - 3_600_000},
		{ago: durationpb.New(time.Hour), keep: time.Minute, want: -1, text: "for only 1m"},
		{ago: durationpb.New(100 * time.Hour), keep: time.Minute, want: 0},
		{to: at(0, 0), want: 0},
		{to: at(nowMs-7, 1), want: nowMs - 6},
		{to: at(nowMs+5000, 0), want: nowMs},
		{to: at(nowMs+5001, 0), want: -1, text: "in the future"},
		{to: at(-1, 0), want: -1, text: "since 1970"},
		{ago: durationpb.New(-1), want: -1, text: "negative"},
		{to: at(1, 0), ago: durationpb.New(0), want: -1, text: "one of the two"},
		{want: -1, text: "is missing"},
	} {
		withLeaders(t, func(t *testing.T, l *leaders) {
			l.timeMs, l.keepMs, l.deleted = c.leaderMs, uint64(c.keep.Milliseconds()), 1
			x, err := l.SeekGroup(t.Context(), &waystationv1.SeekGroupRequest{To: c.to, Ago: c.ago})
			if c.want < 0 {
				wantError(t, err, c.text)
				l.wantUnchanged(t)
				return
			}
			if err != nil || x.GetTo().AsTime().UnixMilli() != c.want {
				t.Fatalf("%+v: got %v, %v", c, x, err)
			}
			for _, list := range l.marks[:3] {
				if len(list) != 1 || list[0].GetAtMs() != c.want || list[0].GetKind() != uint32(repository.MarkSeek) {
					t.Errorf("%+v: marks %v", c, list)
				}
			}
		})
	}
}
