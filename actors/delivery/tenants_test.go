package delivery

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

// withTenants runs f with small windows, so that most of a flood stays in the ready index.
func withTenants(t *testing.T, settings func(*repository.GroupConfig), f func(t *testing.T, d *deliveryHarness)) {
	t.Helper()
	withDelivery(t, func(s *harnessSettings) { s.relay.Partitions, s.delivery.WindowLanes = 4, 8 }, func(t *testing.T, d *deliveryHarness) {
		d.update(settings)
		f(t, d)
	})
}

func byOwner(c *repository.GroupConfig) { c.FairBy = "owner" }

// sendEach publishes copies of a packet, to repositories whose names continue its own with a number.
func (d *deliveryHarness) sendEach(repos, each int, p wire.PacketFields) {
	for some := range slices.Chunk(numbered(repos), 200) {
		var list [][]byte
		for _, number := range some {
			x := p
			x.RepoID += number
			list = append(list, slices.Repeat([][]byte{actorstest.Packet(x)}, each)...)
		}
		d.publish(list...)
	}
}

func (d *deliveryHarness) slowWorker(handlers uint32) *slowWorker {
	return &slowWorker{testWorker: d.open(SessionConfig{Credit: handlers}), each: time.Second}
}

// wantShares checks how often each first letter occurs among the repositories of the next packets.
func (w *slowWorker) wantShares(t *testing.T, want map[string]int) {
	t.Helper()
	total := 0
	for _, n := range want {
		total += n
	}
	got := w.priorities(t, total)
	for letter, n := range want {
		if count := strings.Count(got, letter); max(count-n, n-count) > max(n/10, 4) {
			t.Errorf("%s got %d packets, want about %d: %s", letter, count, n, got)
		}
	}
}

func TestTenantsShareTheWorkers(t *testing.T) {
	withTenants(t, func(c *repository.GroupConfig) { byOwner(c); c.SetWeight("paid", 3) }, func(t *testing.T, d *deliveryHarness) {
		d.sendEach(600, 2, wire.PacketFields{RepoID: "flood/"})
		w := d.slowWorker(4)
		w.wantShares(t, map[string]int{"f": 100})
		d.sendEach(50, 20, wire.PacketFields{RepoID: "paid/"})
		d.sendEach(3, 100, wire.PacketFields{RepoID: "only three/"})
		w.wantShares(t, map[string]int{"f": 60, "p": 180, "o": 60})
		d.update(func(c *repository.GroupConfig) { c.SetWeight("paid", 0) })
		w.wantShares(t, map[string]int{"f": 60, "p": 60, "o": 60})
	})
}

func TestTenantsShareALimitByCost(t *testing.T) {
	withTenants(t, func(c *repository.GroupConfig) { byOwner(c); c.Budget = 2000 }, func(t *testing.T, d *deliveryHarness) {
		d.sendEach(300, 1, wire.PacketFields{RepoID: "large/", Cost: 400})
		d.sendEach(600, 1, wire.PacketFields{RepoID: "small/", Cost: 100})
		w := d.slowWorker(16)
		w.priorities(t, 40)
		got := w.priorities(t, 400)
		wantWithinATenth(t, "large and small packets", []int{strings.Count(got, "l"), strings.Count(got, "s")}, 80, 320)
	})
}

func TestTenantsShareALimitWhereverTheirRepositoriesAre(t *testing.T) {
	for name, limit := range map[string]func(*repository.GroupConfig){
		"rate":   func(c *repository.GroupConfig) { c.RateLimit, c.RatePeriodMs = 1, 10_000 },
		"budget": func(c *repository.GroupConfig) { c.Budget, c.BudgetPeriodMs = 400, 10_000 },
		"slots":  func(c *repository.GroupConfig) { c.MaxInFlight = 1 },
	} {
		t.Run(name, func(t *testing.T) {
			withLimits(t, 5*time.Millisecond, func(*repository.GroupConfig) {}, func(t *testing.T, d *deliveryHarness) {
				d.update(func(c *repository.GroupConfig) { byOwner(c); limit(c); c.SetWeight("three", 2); c.MaxBatch = 1 })
				for _, p := range d.taps { // a partition asks for its next loan while the last grant is still in flight
					p.mu.Lock()
					p.grantTime = 20 * time.Millisecond
					p.mu.Unlock()
				}
				d.sendEach(400, 2, wire.PacketFields{RepoID: "flood/", Cost: 250})
				d.sendEach(3, 100, wire.PacketFields{RepoID: "three/", Cost: 250})
				d.sendEach(1, 300, wire.PacketFields{RepoID: "one/", Cost: 250})
				d.slowWorker(8).wantShares(t, map[string]int{"f": 60, "t": 120, "o": 60})
			})
		})
	}
}

func TestTenantsShareACanary(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		d.update(func(c *repository.GroupConfig) { byOwner(c); c.SetWeight("paid", 3); c.Variant = all })
		w := &slowWorker{testWorker: d.open(SessionConfig{Credit: 1, Variant: "canary"}), each: time.Second}
		d.sendEach(500, 1, wire.PacketFields{RepoID: "flood/"})
		w.wantShares(t, map[string]int{"f": 20})
		d.sendEach(200, 1, wire.PacketFields{RepoID: "paid/"})
		w.wantShares(t, map[string]int{"f": 30, "p": 90})
	})
}

func TestNewTenantOvertakesAFlood(t *testing.T) {
	for name, limit := range map[string]func(*repository.GroupConfig){
		"no limit": func(*repository.GroupConfig) {},
		"rate":     func(c *repository.GroupConfig) { c.RateLimit = 2 },
		"minute":   perMinute(10),
		"slots":    func(c *repository.GroupConfig) { c.MaxInFlight = 2 },
	} {
		t.Run(name, func(t *testing.T) {
			withTenants(t, func(c *repository.GroupConfig) { byOwner(c); limit(c) }, func(t *testing.T, d *deliveryHarness) {
				d.sendEach(600, 1, wire.PacketFields{RepoID: "flood/"})
				w := d.slowWorker(4)
				for _, letter := range []string{"a", "b", "c"} {
					w.priorities(t, 25)
					d.send(letter+"/api", 1)
					if got := w.priorities(t, 12); !strings.Contains(got, letter) {
						t.Fatalf("the next packets are %s, without %s", got, letter)
					}
				}
			})
		})
	}
}

// marks lets the worker take and finish n leases, one at a time. It returns the first letter of each repository, in upper case if the lease starts first.
func (w *testWorker) marks(n int) (letters string) {
	for range n {
		held := w.take(1)
		letter := held[0].Repo[:1]
		if held[0].StartsFirst {
			letter = strings.ToUpper(letter)
		}
		letters += letter
		w.allDone(held)
	}
	return letters
}

func TestSmallTenantsAndPromotedLanesStartFirst(t *testing.T) {
	for fairBy, small := range map[string]string{"owner": "S", "": "s"} {
		withTenants(t, func(c *repository.GroupConfig) { c.FairBy = fairBy }, func(t *testing.T, d *deliveryHarness) {
			d.sendEach(200, 1, wire.PacketFields{RepoID: "flood/"})
			w := d.open(SessionConfig{Credit: 1})
			w.marks(20) // the flood's first lane in each partition found its tenant idle
			d.send("small/api", 1)
			d.send("promoted/1", 1)
			d.send("promoted/2", 1)
			d.promote("promoted/2")
			got := w.marks(183)
			testkit.Equal(t, "marked leases of the flood", strings.Count(got, "F"), 0)
			if !strings.Contains(got, small) || !strings.Contains(got, "P") {
				t.Errorf("fair by %q: want %s and P in %s", fairBy, small, got)
			}
		})
	}
}

func TestEveryOtherLeaseStartsFirst(t *testing.T) {
	withTenants(t, byOwner, func(t *testing.T, d *deliveryHarness) {
		for i := range 40 {
			d.send(fmt.Sprint("small", i, "/api"), 1)
		}
		w := d.open(SessionConfig{Credit: 1})
		testkit.Equal(t, "leases", w.marks(20), "SSSSSSSSsSsSsSsSsSsS")
		d.send("promoted/api", 1)
		d.promote("promoted/api")
		if got := w.marks(2); !strings.Contains(got, "P") {
			t.Errorf("the promoted lane does not start first: %s", got)
		}
	})
}

func TestNewTenantsGoInTheOrderOfArrival(t *testing.T) {
	withTenants(t, byOwner, func(t *testing.T, d *deliveryHarness) {
		const tenants = "zqamybxcwdve"
		w := d.open(SessionConfig{Credit: 1})
		d.send("busy/api", 1)
		held, got := w.take(1), ""
		for _, letter := range tenants {
			d.send(string(letter)+"/api", 1)
			actorstest.Pass(time.Second)
		}
		for range tenants {
			w.allDone(held)
			held = w.take(1)
			got += held[0].Repo[:1]
		}
		testkit.Equal(t, "order", got, tenants)
	})
}

func TestNewLeaderFindsTenantsBehindAFlood(t *testing.T) {
	withTenants(t, func(c *repository.GroupConfig) { c.FairBy = "meta:customer" }, func(t *testing.T, d *deliveryHarness) {
		d.sendEach(600, 1, wire.PacketFields{RepoID: "f", Metadata: map[string]string{"Customer": "flood"}})
		actorstest.Pass(time.Second)
		d.sendEach(100, 1, wire.PacketFields{RepoID: "s", Metadata: map[string]string{"customer": "small"}})
		d.sendEach(100, 1, wire.PacketFields{RepoID: "no tenant"})
		for _, p := range d.relay.Partitions() {
			d.proposer.Resign(p.Group())
			actorstest.Pass(time.Second)
			d.proposer.Lead(p.Group())
		}
		actorstest.Pass(time.Second)
		d.slowWorker(1).wantShares(t, map[string]int{"f": 50, "s": 50, "n": 50})
	})
}

func TestNewGroupFindsTenantsBehindAFlood(t *testing.T) {
	withDelivery(t, func(s *harnessSettings) { s.delivery.WindowLanes, s.delivery.MaintainItems = 8, 8 }, func(t *testing.T, d *deliveryHarness) {
		d.sendEach(900, 1, wire.PacketFields{RepoID: "flood/"})
		d.sendEach(100, 1, wire.PacketFields{RepoID: "small/"})
		d.update(byOwner)
		d.slowWorker(1).wantShares(t, map[string]int{"f": 30, "s": 30})
	})
}

func TestTenantsCanBeTurnedOnAndOffUnderAFlood(t *testing.T) {
	withTenants(t, func(*repository.GroupConfig) {}, func(t *testing.T, d *deliveryHarness) {
		d.sendEach(900, 1, wire.PacketFields{RepoID: "flood/"})
		actorstest.Pass(time.Second)
		d.sendEach(200, 1, wire.PacketFields{RepoID: "small/"})
		w := d.slowWorker(2)
		w.wantShares(t, map[string]int{"f": 100})
		d.update(byOwner)
		w.wantShares(t, map[string]int{"f": 50, "s": 50})
		d.update(func(c *repository.GroupConfig) { c.FairBy = "" })
		w.wantShares(t, map[string]int{"f": 100})
	})
}

func TestUnorderedPacketsOfOneNameTakeTurnsTogether(t *testing.T) {
	withTenants(t, func(c *repository.GroupConfig) { c.RateLimit = 25 }, func(t *testing.T, d *deliveryHarness) {
		send := func(name string, n int) {
			var list [][]byte
			for i := range n {
				list = append(list, actorstest.PlainPacket(wire.UnorderedRepo(name, fmt.Sprint(i)), "x"))
			}
			d.publish(list...)
		}
		send("flood", 934)
		w := d.slowWorker(64)
		w.priorities(t, 50)
		send("unordered", 1)
		d.send("ordered", 1)
		if got := w.priorities(t, 25); !strings.Contains(got, "u") || !strings.Contains(got, "o") {
			t.Errorf("the next packets are %s", got)
		}
		testkit.Equal(t, "the rest of the flood", w.priorities(t, 934-50-23), strings.Repeat("f", 934-50-23))
	})
}

func (d *deliveryHarness) promote(repo string) {
	g, _ := d.groups.Group("g")
	d.command(d.partition(repo), func(e *repository.EntryBuilder) {
		e.AddExpedite(&repository.Expedite{Group: g.ID, Repo: []byte(repo), Action: repository.Promote})
	})
}

func TestPromotedRepositoryIsNext(t *testing.T) {
	for _, fairBy := range []string{"", "owner"} {
		withTenants(t, func(c *repository.GroupConfig) { c.FairBy, c.MaxBatch = fairBy, 1 }, func(t *testing.T, d *deliveryHarness) {
			d.sendEach(300, 1, wire.PacketFields{RepoID: "flood/", Priority: 1})
			d.send("promoted/api", 3)
			w := d.open(SessionConfig{Credit: 1})
			held := w.take(1)
			d.promote("promoted/api")
			d.send("promoted/api", 20)
			got := ""
			for i := range 7 {
				if p := d.partition("promoted/api").Group(); i == 2 {
					d.proposer.Resign(p)
					actorstest.Pass(time.Second)
					d.proposer.Lead(p)
					actorstest.Pass(time.Second)
					w = d.open(SessionConfig{Credit: 1})
				} else {
					w.allDone(held)
				}
				held = w.take(1)
				got += held[0].Repo[:1]
			}
			// While one of its packets is settled, the repository is not ready, and the worker takes another one.
			testkit.Equal(t, "repositories", got, "pfpfpff")
		})
	}
}
