package whole

import (
	"testing"
	"time"

	"github.com/waystation/waystation/node/config"
)

// If a node cannot reach its peers to say that it is leaving, it uses up its shutdown timeout. It must still close its stores.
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
