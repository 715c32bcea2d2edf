package apijson

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestSafeToUpdate(t *testing.T) {
	const well = `nodes{name:"a" state:"up"} partitions{leader:"a" voters:["a","b","c"] durable_copies:3} `
	const moving, lacking = `partitions{leader:"a" durable_copies:3 moving:"x"} `, `partitions{leader:"a" voters:["a","b","c"] durable_copies:2} `
	for _, x := range [][2]string{
		{well, "one node at a time"},
		{"", "no partitions yet"},
		{well + `nodes{name:"b" state:"disk full"}`, "node b: disk full"},
		{well + strings.Repeat(`nodes{name:"b" state:"down"}`, 5), "node b: down; 2 more not up"},
		{well + `partitions{}`, "1 of 2 partitions have no leader"},
		{well + `partitions{leader:"a" voters:["a","b","c","d","e"] durable_copies:3}`, "1 of 2 partitions lack a copy"},
		{well + `partitions{leader:"a" voters:"a" durable_copies:1}`, "fewer than 3 copies"},
		{well + moving, "moving"},
		{moving + lacking, "1 of 2 partitions lack a copy"}, // if there are two risks, the message names the worse risk
		{lacking + `partitions{}`, "1 of 2 partitions have no leader"},
		{well + `moving:"x"`, "moving"},
	} {
		var r waystationv1.DescribeClusterResponse
		if err := prototext.Unmarshal([]byte(x[0]), &r); err != nil {
			t.Fatal(err)
		}
		if got := SafeToUpdate(&r); got.GetSafe() != (x[0] == well) || !strings.Contains(got.GetReason(), x[1]) {
			t.Errorf("%s: %+v, want %q", x[0], got, x[1])
		}
	}
}

func TestAnUpdateSaysWhenItGivesUpAZone(t *testing.T) {
	for zones, want := range map[string]bool{"abc": true, "aabbc": true, "abcde": false} {
		r := &waystationv1.DescribeClusterResponse{ZoneSurvival: &waystationv1.ZoneSurvival{Survives: true}}
		p := &waystationv1.Partition{Leader: "0", DurableCopies: uint32(len(zones))}
		for i, zone := range zones {
			id := string('0' + rune(i))
			r.Nodes, p.Voters = append(r.Nodes, &waystationv1.Node{Id: id, State: "up", Zone: string(zone)}), append(p.Voters, id)
		}
		r.Partitions = append(r.Partitions, p)
		if got := SafeToUpdate(r); !got.GetSafe() || strings.Contains(got.GetReason(), "another zone") != want {
			t.Errorf("%s: %v", zones, got)
		}
	}
}

func TestMayUpdate(t *testing.T) {
	const up, oneCopy = `nodes{state:"up"} `, `partitions{leader:"a" voters:"a" durable_copies:1} `
	const threeCopies = `partitions{leader:"a" voters:["a","b","c"] durable_copies:3} `
	for text, want := range map[string]bool{
		up + up + up + threeCopies:                    true,
		up + up + `nodes{state:"down"}` + threeCopies: false,
		up + up + up + oneCopy:                        false,
		up + oneCopy:                                  true,
		up + up + oneCopy:                             true,
		up + `nodes{state:"down"}` + oneCopy:          false,
		up + oneCopy + `partitions{}`:                 false,
	} {
		var r waystationv1.DescribeClusterResponse
		if err := prototext.Unmarshal([]byte(text), &r); err != nil || MayUpdate(&r) != want {
			t.Errorf("%s: want %v (%v)", text, want, err)
		}
	}
}
