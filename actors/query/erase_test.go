package query

import (
	"strings"
	"testing"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

// An erase by id takes several entries, and the leader may change between them.
func TestRefusedEraseSaysWhetherAPartHasTakenEffect(t *testing.T) {
	for applied := range 2 {
		h, p, _ := newStubHandler(1)
		p.publishTo("r", repository.PublishPacket{ID: []byte("id"), Raw: actorstest.Packet(wire.PacketFields{RepoID: "r", PacketID: "id"})})
		left := applied
		p.command = func(data []byte) (*repository.Results, error) {
			if left--; left < 0 {
				return nil, refuse.NotLeader
			}
			return p.applyData(data)
		}
		_, err := h.Erase(t.Context(), "r", PacketName{ID: "id"})
		testkit.Equal(t, err.Error(), strings.Contains(err.Error(), "has taken effect"), applied > 0)
	}
}
