package drive

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime/pprof"
	"sync"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/loadtest/fleet"
	"github.com/waystation/waystation/loadtest/report"
)

// takesProfiles reports whether the nodes are profiled. A profile costs CPU time, so it is taken only with --profile or --partitions.
func (r *testRun) takesProfiles() bool {
	return r.o.Profile != "" || r.o.Partitions != 0 && r.o.KeepsNodesRunning() && r.o.Scenario.Name == ""
}

// profile takes CPU profiles of the nodes over the measured period, and records their busiest goroutine. With --profile, it writes
// them to that folder, with one of the load test. A node serves its profile on loopback only.
func (r *testRun) profile(ctx context.Context) error {
	info, err := r.publishClient.Cluster(ctx)
	if err != nil {
		return fmt.Errorf("profile: find the nodes: %w", err)
	}
	sleep(ctx, r.o.Warmup-r.clock.now())
	var all sync.WaitGroup
	if r.o.Profile != "" {
		r.spawn(&all, func() error { return r.profileSelf(ctx) })
	}
	busiest := make([]*report.Busiest, len(info.Nodes))
	for i, n := range info.Nodes {
		r.spawn(&all, func() (err error) { busiest[i], err = r.profileNode(ctx, i+1, n); return err })
	}
	all.Wait()
	for _, b := range busiest {
		if b != nil && (r.figures.Busiest == nil || b.Share > r.figures.Busiest.Share) {
			r.figures.Busiest = b
		}
	}
	return nil
}

// profileLength returns the measured period in whole seconds, the unit that a node accepts.
func (r *testRun) profileLength() time.Duration {
	return max(r.o.Duration.Truncate(time.Second), time.Second)
}

func (r *testRun) profileSelf(ctx context.Context) error {
	var data bytes.Buffer
	if err := pprof.StartCPUProfile(&data); err != nil {
		return fmt.Errorf("profile loadtest: %w", err)
	}
	sleep(ctx, r.profileLength())
	pprof.StopCPUProfile()
	return r.saveProfile("loadtest", data.Bytes())
}

func (r *testRun) profileNode(ctx context.Context, number int, n client.NodeInfo) (*report.Busiest, error) {
	var data []byte
	name, path := fmt.Sprintf("node-%d", number), fmt.Sprintf("/debug/pprof/profile?seconds=%d", r.profileLength()/time.Second)
	err := fleet.Fetch(ctx, &r.cfg.Credentials.Config, n.HTTP, path, func(body io.Reader) (err error) { data, err = io.ReadAll(body); return err })
	if err != nil {
		return nil, fmt.Errorf("profile %s: %w", name, err)
	}
	if r.o.Profile != "" {
		if err := r.saveProfile(name, data); err != nil {
			return nil, err
		}
	}
	return report.FindBusiest(data)
}

func (r *testRun) saveProfile(name string, data []byte) error {
	err := os.MkdirAll(r.o.Profile, 0o755)
	if err == nil {
		err = os.WriteFile(filepath.Join(r.o.Profile, name+".pprof"), data, 0o644)
	}
	if err != nil {
		return fmt.Errorf("profile %s: %w", name, err)
	}
	return nil
}
