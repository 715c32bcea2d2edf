package actors

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/messages/wire"
)

func TestRepositoryDescribesEachOfManyGroups(t *testing.T) {
	for _, n := range []int{groupsPerView, groupsPerView + 1, 2*groupsPerView + 1} {
		bubble(t, func(t *testing.T) {
			d := newDesk(t, nil)
			for i := range n {
				d.group(fmt.Sprint("g", i), nil)
			}
			d.send("r", 2)
			groups := must(d.service.Repository(t.Context(), "r")).Groups
			equal(t, "groups", len(groups), n)
			for _, g := range groups {
				equal(t, "waiting for "+g.Group, g.Waiting, 2)
			}
		})
	}
}

func TestOnlyPacketsInTheLeaseAreShownAsLeased(t *testing.T) {
	bubble(t, func(t *testing.T) {
		d := newDesk(t, nil)
		d.group("a", nil)
		for _, priority := range []uint8{2, 0, 1, 1} { // low, normal, high, high
			d.publish(packet(wire.PacketFields{RepoID: "r", Priority: priority}))
		}
		d.open(SessionConfig{Group: "a", Credit: 1}).want(1, "[3]")
		equal(t, "low", d.lookup("r", 1).Groups[0].State, "waiting")
		equal(t, "normal", d.lookup("r", 2).Groups[0].State, "waiting")
		equal(t, "first high", d.lookup("r", 3).Groups[0].State, "leased")
		equal(t, "second high", d.lookup("r", 4).Groups[0].State, "waiting")
	})
}
