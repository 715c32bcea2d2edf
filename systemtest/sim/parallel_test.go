package sim

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"
)

// newSeed derives a seed from the clock.
func newSeed() uint64 { return uint64(time.Now().UnixNano()) >> 10 }

// runSeedsUntilStopped runs seeds until one fails or the process is stopped, and prints a line
// after each. It needs its own process, because raft uses the process-wide random source.
func runSeedsUntilStopped(t *testing.T) {
	for seed := *fromFlag; ; seed += *stepFlag {
		h := run(t, seedSettings(seed), *eventFlag)
		if report(t, h); h.err != nil {
			return
		}
		fmt.Printf("seed %d good %v\n", seed, h.acted)
	}
}

// runSeedsInParallel runs seeds in one process per core, until enough have passed or the time is
// up.
func runSeedsInParallel(t *testing.T) {
	limit := *timeFlag
	if limit == 0 {
		limit = time.Hour
	}
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	first, cores := *firstFlag, uint64(runtime.GOMAXPROCS(0))
	if first == 0 {
		first = newSeed()
	}
	var mu sync.Mutex
	done := 0
	var acted actions
	good := func(a *actions) {
		mu.Lock()
		defer mu.Unlock()
		acted.add(a)
		if done++; done == *seedsFlag {
			cancel()
		}
	}
	var all sync.WaitGroup
	for i := range cores {
		all.Go(func() {
			if out := runChildProcess(ctx, first+i, cores, good); out != "" {
				cancel()
				t.Error(out)
			}
		})
	}
	all.Wait()
	fmt.Printf("%d seeds from %d on, %d events each\n", done, first, *eventFlag)
	acted.report(t, done)
}

// runChildProcess runs seeds in a child process and calls good for each seed that passes. It
// returns the child's output if a seed fails, and "" otherwise.
func runChildProcess(ctx context.Context, from, step uint64, good func(*actions)) string {
	cmd := exec.CommandContext(ctx, os.Args[0], "-test.run=^TestSeeds$", "-test.timeout=0",
		fmt.Sprint("-from=", from), fmt.Sprint("-step=", step), fmt.Sprint("-events=", *eventFlag), fmt.Sprint("-flips=", *flipFlag), fmt.Sprint("-policies=", *policyFlag),
		fmt.Sprint("-managed=", *managedFlag), fmt.Sprint("-costly=", *costlyFlag), fmt.Sprint("-stateful=", *statefulFlag),
		fmt.Sprint("-zones=", *zoneFlag), fmt.Sprint("-splits=", *splitFlag),
		fmt.Sprint("-level=", *levelFlag), fmt.Sprint("-noshrink=", *noShrinkFlag))
	cmd.Stderr = os.Stderr
	pipe, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return err.Error()
	}
	var rest strings.Builder
	for lines := bufio.NewScanner(pipe); lines.Scan(); {
		_, counts, _ := strings.Cut(lines.Text(), " good ")
		if acted, err := parseActions(counts); err == nil {
			good(&acted)
			continue
		}
		rest.WriteString(lines.Text() + "\n")
	}
	err = cmd.Wait()
	if ctx.Err() != nil && rest.Len() == 0 {
		return ""
	}
	if err != nil && rest.Len() == 0 {
		return err.Error()
	}
	return rest.String()
}
