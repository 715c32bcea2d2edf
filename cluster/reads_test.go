package cluster

import (
	"fmt"
	"io"
	"strings"
	"testing"
)

// A read is answered once, from a state that has all entries committed before the read.
func TestReadsWaitForTheirIndex(t *testing.T) {
	const most = 4
	for applied := range uint64(most) {
		for index := range uint64(most + 1) {
			var c confirmedReads
			var answers []uint64
			done := func(now uint64, err error) {
				if err != nil || now < index {
					t.Errorf("a read of index %d is answered at %d, %v", index, now, err)
				}
				answers = append(answers, now)
			}
			c.add(index, []func(uint64, error){done}, func() uint64 { return applied })
			if (len(answers) == 1) != (index <= applied) {
				t.Errorf("a read of index %d has %d answers at %d", index, len(answers), applied)
			}
			for now := applied; now <= most; now++ {
				c.release(now)
			}
			if len(answers) != 1 {
				t.Errorf("a read of index %d that was asked for at %d has %d answers", index, applied, len(answers))
			}
		}
	}
}

func TestEachRoundKeepsItsOwnReads(t *testing.T) {
	var rounds readRounds
	var confirmed confirmedReads
	var answers []string
	read := func(name string) func(uint64, error) {
		return func(index uint64, err error) { answers = append(answers, fmt.Sprint(name, " ", index, " ", err)) }
	}
	applied := func() uint64 { return 5 }
	queued := []func(uint64, error){read("a"), read("b")}
	first := rounds.begin(queued)
	queued[0] = read("c")
	second, third := rounds.begin(queued[:1]), rounds.begin([]func(uint64, error){read("d")})
	confirmed.add(6, rounds.end(first), applied)
	confirmed.add(7, rounds.end(second), applied)
	confirmed.add(9, rounds.end(third), applied)
	confirmed.release(8)
	confirmed.fail(io.EOF)
	confirmed.release(9)
	confirmed.add(1, []func(uint64, error){read("e")}, applied)
	expectPrinted(t, "answers", "a 8 <nil>, b 8 <nil>, c 8 <nil>, d 0 EOF, e 0 EOF", strings.Join(answers, ", "))
}
