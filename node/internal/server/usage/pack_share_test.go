package usage

import (
	"testing"
	"testing/fstest"
	"time"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/internal/host"
	"github.com/waystation/waystation/internal/testkit"
)

func TestPackShareFollowsTheScarcerResource(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		const tick = 100 * time.Millisecond
		cpuTime, work, logFill := time.Hour, cluster.Work{}, 0.0
		halfACore := fstest.MapFS{"sys/fs/cgroup/cpu.max": {Data: []byte("50000 100000")}}
		s := NewPackShare(Config{
			System: host.System{Root: halfACore}, CPUTime: func() time.Duration { return cpuTime }, Work: func() cluster.Work { return work },
		}, func() float64 { return logFill })
		for _, c := range []struct {
			what                 string
			cpu, disk, fill, end float64
		}{
			{"all idle", 0.1, 0.1, 0, 1},
			{"a full CPU", 0.95, 0.3, 0, 0},
			{"a fuller disk", 0.9, 1, 0, 1},
			{"a full CPU again", 0.95, 0.3, 0, 0},
			{"a backlog that fills the log", 0.95, 0.3, 0.6, 1},
			{"the backlog is gone", 0.95, 0.3, 0, 0},
		} {
			logFill = c.fill
			for range time.Second / tick {
				time.Sleep(tick)
				cpuTime += time.Duration(c.cpu * float64(tick) / 2)
				work.LogTime += time.Duration(c.disk * float64(tick))
				work.LogWrites, work.LogBytes = work.LogWrites+1, work.LogBytes+1<<20
				s.Share()
			}
			testkit.Equal(t, "share after a second with "+c.what, s.Share(), c.end)
		}
		time.Sleep(time.Second)
		testkit.Equal(t, "share after a pause", s.Share(), 1)
	})
}
