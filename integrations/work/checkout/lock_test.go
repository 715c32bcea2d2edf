//go:build unix

package checkout

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
)

// waitForClone handles a deleted ref, which only needs the clone, while hold has the clone's lock. It returns how long that took.
func waitForClone(t *testing.T, hold func(c *clone)) time.Duration {
	cache := testkit.Must(Open(t.Context(), t.TempDir(), "default", ""))
	hold(&clone{dir: filepath.Join(cache.dir, receivedDir, digest("default", "acme/api", "", "sha1"))})
	synctest.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	began := time.Now()
	_, err := cache.Checkout(ctx, &client.Delivery{RepoID: "acme/api", Metadata: map[string]string{"new": "0000000000000000000000000000000000000000"}})
	testkit.IsError(t, "checkout", err, ErrNoCommit)
	return time.Since(began).Truncate(time.Second)
}

func TestFrozenWorkerLosesItsClone(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		testkit.Equal(t, "wait", waitForClone(t, func(c *clone) {
			l := testkit.Must(lock(t.Context(), c.dir)) // a frozen worker keeps its lock, and does nothing else
			t.Cleanup(l.release)
		}), 15*time.Second)
	})
}

func TestSlowWorkerKeepsItsClone(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		testkit.Equal(t, "wait", waitForClone(t, func(c *clone) {
			go func() {
				testkit.NoError(t, c.use(t.Context(), "sha1", func(context.Context) error { <-time.After(time.Minute); return nil }))
			}()
		}), time.Minute)
	})
}

func TestWorkerOfAnOlderReleaseKeepsItsClone(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		testkit.Equal(t, "wait", waitForClone(t, func(c *clone) {
			l := testkit.Must(lock(t.Context(), c.dir))
			testkit.NoError(t, l.file.Truncate(0)) // it writes no heartbeats
			time.AfterFunc(time.Minute, l.release)
		}), time.Minute)
	})
}

func TestResumedWorkerLeavesTheClone(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		c := &clone{dir: filepath.Join(t.TempDir(), "clone")}
		testkit.IsError(t, "use", c.use(t.Context(), "sha1", func(ctx context.Context) error {
			testkit.NoError(t, os.Remove(c.dir+lockSuffix))
			<-ctx.Done()
			return nil
		}), errLockLost)
	})
}
