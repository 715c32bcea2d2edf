package whole

import (
	"maps"
	"slices"
	"strings"
	"testing/synctest"
	"time"
)

// A counter that is not decremented on one path, or an entry that is never deleted, breaks no promise until it reaches a
// limit, long after a test has ended. So once all work is done, these fields must be zero or empty in every object.

// emptyWhenIdle are fields of nodes, by type, while workers are connected and all packets are settled.
var emptyWhenIdle = map[string]string{
	"actors.Partition":         "holdFunc waitingBytes",
	"actors.Relay":             "passivatingActors",
	"delivery.onDemandCredit":  "open returned",
	"delivery.partitionLeader": "queuedRenewals roundRenewals",
	"delivery.readyWindow":     "backfilling total",
	"actors.partitionLoop":     "inFlight",
	"delivery.groupLimiter":    "throttled",
	"actors.queue":             "items",
	"actors.registryShard":     "filterLost parked",
	"delivery.session":         "inbox grantsInFlight reserved running heldBack",
	"applied.watchTable":       "byKey count",
	"api.budget":               "used",
	"api.unread":               "answers",
	"cluster.Engine":           "receiving",
	"cluster.confirms":         "list",
	"cluster.group":            "held incoming installing sends",
	"cluster.input":            "bytes proposals reads",
	"cluster.logWriter":        "busy waiting",
	"cluster.reads":            "rounds",
	"cluster.sender":           "photos",
	"cluster.waiters":          "list n",
	"intake.Batcher":           "bytes packets",
	"intake.Budget":            "holders used",
	"lease.Deadlines":          "heap",
	"lease.Window":             "lanes paging",
	"replica.Replica":          "paused",
	"repository.group":         "dead",
	"repository.stats":         "bytes",
	"route.load":               "bytes packets",
	"route.slots":              "open",
	"server.groupRegistry":     "creating",
	"storage.pebbleStages":     "open",
	"transport.Transport":      "pending",
	"transport.fifo":           "bytes",
}

// emptyWhenAlone are further fields of nodes once all clients have left.
var emptyWhenAlone = map[string]string{
	"delivery.consumerGroup":   "onDemandSessions stickySet waiting",
	"delivery.partitionLeader": "windows",
	"delivery.workerRecord":    "connected anonymous",
	"route.Router":             "followers",
	"server.apiServers":        "activeCalls",
}

// emptyOnOneNode are checked only where leaders do not move: a former leader keeps its leases until it leads again.
var emptyOnOneNode = map[string]string{
	"delivery.consumerGroup":   "sessions",
	"delivery.partitionLeader": "leases",
	"delivery.workerRecord":    "sessions",
}

// checkEmpty wants each of the fields to be zero at some moment within five minutes: periodic work uses some of them.
func (u *randomUser) checkEmpty(when string, fields map[string]string) {
	left := map[string]int64{}
	for kind, names := range fields {
		for name := range strings.FieldsSeq(names) {
			left[kind+"."+name] = 0
		}
	}
	for end := time.Now().Add(5 * time.Minute); len(left) > 0 && u.noViolations() && time.Now().Before(end); {
		sleep(7*time.Second + 377*time.Microsecond)
		c := u.cluster.census()
		for field := range left {
			value, known := c.values[field]
			if !known && c.types[field[:strings.LastIndex(field, ".")]] {
				u.violate("there is no field %s: bring rest_test.go up to date", field)
			}
			if left[field] = value; value == 0 {
				delete(left, field)
			}
		}
	}
	if !u.noViolations() {
		return
	}
	for _, field := range slices.Sorted(maps.Keys(left)) {
		u.violate("%s, %s stays at %d", when, field, left[field])
	}
}

// census waits until all goroutines are blocked, and reads the objects of all nodes.
func (c *cluster) census() *census {
	synctest.Wait()
	var roots []any
	for _, m := range c.machines {
		roots = append(roots, m.running.root)
	}
	return takeCensus(roots...)
}
