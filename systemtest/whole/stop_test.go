package whole

import (
	"testing"
	"time"

	"github.com/waystation/waystation/node/config"
)

// A stopping node must close its stores even if leaving the gossip group uses up the rest of the drain timeout.
func TestNodeClosesItsStoresAfterTheDrainTimeout(t *testing.T) {
	withCluster(t, 3, config.Default().Seed, func(_ *testing.T, c *cluster) {
		for i := range 20 {
			m := c.machines[i%3]
			m.drainTimeout = time.Second
			m.running.card.freeze(i%2 == 0)
			sleep(time.Duration(i) * 370 * time.Millisecond)
			m.restart()
		}
	})
}
