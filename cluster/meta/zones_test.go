package meta

import (
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/check"
	"github.com/waystation/waystation/internal/protocol/envelope"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

func TestGoldenZones(t *testing.T) {
	p := new(View).PutZones(ZoneSettings{Preferred: []string{"b", "a"}, Drained: []string{"cd"}})
	testkit.Prints(t, "record", "cluster setting zones 01"+"02"+"0162"+"0161"+"01"+"026364", p.Name, hex.EncodeToString(p.Data))
}

func TestZoneRanks(t *testing.T) {
	z := ZoneSettings{Preferred: []string{"b", "x", "a"}, Drained: []string{"y", "x"}}
	testkit.Prints(t, "ranks", "0 2 3 3 5 7", z.Rank("b"), z.Rank("a"), z.Rank("c"), z.Rank(""), z.Rank("x"), z.Rank("y"))
}

func TestChangeZones(t *testing.T) {
	s, index := memoryStore(t), uint64(0)
	s.LeaderStart(6)
	c := NewCalls(s, proposeFunc(func(term uint64, data []byte) (Result, error) {
		index++
		envelope.Envelope{Version: envelope.Version1, Kind: data[1], Term: term}.Put(data)
		r, err := s.Apply(storage.Entry{Index: index, Term: term, Data: data})
		return r.(Result), err
	}), nil)
	first := initCommand()
	first.FeatureLevel, first.Node.Features = feature.Keys, Supported()
	_, err := c.Init(t.Context(), *first)
	testkit.NoError(t, err)
	prefer := func(zones ...string) error {
		return c.ChangeZones(t.Context(), func(z *ZoneSettings) { z.Preferred = zones })
	}

	edits := 0
	testkit.NoError(t, c.ChangeZones(t.Context(), func(z *ZoneSettings) {
		if edits++; edits == 1 {
			testkit.NoError(t, prefer("b", "a"))
		}
		z.Drained = append(z.Drained, "c")
	}))
	testkit.Prints(t, "two changes at once", "{[b a] [c]}", s.View().Zones())

	many := make([]string, check.MaxZones+1)
	for i := range many {
		many[i] = fmt.Sprintf("%0*d", check.MaxZoneBytes, i)
	}
	for _, bad := range [][]string{{""}, {"a", "b", "a"}, {strings.Repeat("z", check.MaxZoneBytes+1)}, {"\xff"}, many} {
		testkit.Prints(t, fmt.Sprintf("%.9q", bad), "true {[b a] [c]}", errors.Is(prefer(bad...), ErrInvalid), s.View().Zones())
	}
	testkit.NoError(t, prefer(many[1:]...))
	testkit.Prints(t, "the longest list", fmt.Sprint(many[1:]), s.View().Zones().Preferred)

	testkit.NoError(t, c.ChangeZones(t.Context(), func(z *ZoneSettings) { *z = ZoneSettings{} }))
	testkit.Prints(t, "no settings, no record", "0", len(s.View().Access.List))
}

func TestDamagedZoneRecordIsValidOrNone(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	for range 2000 {
		data := new(View).PutZones(ZoneSettings{Preferred: []string{"b", "a"}, Drained: []string{"cd"}}).Data
		data[rng.IntN(len(data))] = byte(rng.IntN(256) >> rng.IntN(8))
		v := View{Access: Access{List: []*AccessRecord{{Name: ZonesAccessName, Data: data[:rng.IntN(len(data)+1)]}}}}
		testkit.NoError(t, v.Zones().Validate())
	}
}
