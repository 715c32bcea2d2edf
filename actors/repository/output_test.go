package repository

import (
	"strings"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/testkit"
)

// write appends to the output of the first packet under group 1's lease.
func (c *testCluster) write(repo string, offset uint64, data string) OutputOutcome {
	l := c.lane(1, repo)
	return c.do(outputOf(OutputWrite{Group: 1, Repo: []byte(repo), Token: l.Token, Seq: l.HeadSeq, Offset: offset, Data: []byte(data)})).Outputs[0]
}

func (c *testCluster) output(seq Seq) Output {
	return testkit.Must(c.first().Output(1, []byte("r"), seq, 0, 0, 2*MaxOutputBytes, c.now))
}

// writingCluster returns a partition with two packets. The first packet is leased and has the given output.
func writingCluster(t *testing.T, data string) *testCluster {
	c := newCostlyCluster(t, nil)
	c.publishRun("r", 2)
	c.mustGrant(1, "r", 1)
	c.write("r", 0, data)
	return c
}

func (c *testCluster) outputRecords() []int {
	return c.records(record.TableOutput, record.TableOutputPage, record.TableExpiry)
}

func TestOutputHasEachByteOnce(t *testing.T) {
	c := writingCluster(t, "abc")
	testkit.Equal(t, "repeated, overlapping, beyond the end", answer(c.write("r", 0, "ab"), c.write("r", 1, "bcde"), c.write("r", 6, "g")),
		answer(OutputOutcome{Size: 3}, OutputOutcome{Size: 5}, OutputOutcome{Code: Gap, Size: 5}))
	long := strings.Repeat("0123456789", 500)
	c.write("r", 5, long)
	var got []byte
	for x := (Output{}); x.Run == 0 || x.Offset < x.Size; got = append(got, x.Data...) {
		x = testkit.Must(c.first().Output(1, []byte("r"), 1, x.Run, x.Offset, 999, c.now))
	}
	testkit.Equal(t, "read in parts", string(got), "abcde"+long)
}

func TestOutputNeedsTheLease(t *testing.T) {
	c := writingCluster(t, "abc")
	token := c.lane(1, "r").Token
	write := func(g GroupID, token Token, seq Seq) Code {
		return c.do(outputOf(OutputWrite{Group: g, Repo: []byte("r"), Token: token, Seq: seq, Data: []byte("other")})).Outputs[0].Code
	}
	testkit.Equal(t, "another group, token or packet", answer(write(2, token, 1), write(1, token+1, 1), write(1, token, 2)), answer(UnknownGroup, Stale, Stale))
	c.settleLease("r", Settle{})
	testkit.Equal(t, "after the settlement", answer(write(1, token, 1), string(c.output(1).Data)), answer(Stale, "abc"))
}

func TestOutputIsTruncated(t *testing.T) {
	c := writingCluster(t, strings.Repeat("x", MaxOutputBytes-1))
	full := OutputOutcome{Size: MaxOutputBytes, Truncated: true}
	testkit.Equal(t, "writes", answer(c.write("r", MaxOutputBytes-1, "yz"), c.write("r", MaxOutputBytes+1, "more")), answer(full, full))
	x := c.output(1)
	testkit.Equal(t, "the end", answer(string(x.Data[MaxOutputBytes-2:]), x.Truncated), answer("xy", true))
}

func TestNewAttemptStartsTheOutputAgain(t *testing.T) {
	c := writingCluster(t, strings.Repeat("first", 999))
	first := c.output(1)
	c.settleLease("r", Settle{Kind: SettleRetry})
	c.now += 2 * hour
	c.housekeepAll(9)
	testkit.Equal(t, "while the packet waits", c.output(1), first)
	token := c.mustGrant(1, "r", 1).Token
	testkit.Equal(t, "before the first write", c.output(1), Output{Run: token, Attempt: 2})
	c.write("r", 0, "second")
	x := testkit.Must(c.first().Output(1, []byte("r"), 1, first.Run, 3, 99, c.now))
	testkit.Equal(t, "for a reader of the first attempt", string(x.Data), "second")
	c.settleLease("r", Settle{Kind: SettleDead})
	c.redriveAll(1)
	c.complete(1, "r", 1)
	c.mustGrant(1, "r", 1)
	c.write("r", 0, "redriven")
	testkit.Equal(t, "under both sequences", answer(string(c.output(1).Data), string(c.output(3).Data)), answer("redriven", "redriven"))
}

func TestGrantKeepsTheOutputOfARedrivenPacketBehindIt(t *testing.T) {
	c := writingCluster(t, "abc")
	c.settleLease("r", Settle{Kind: SettleDead})
	c.redriveAll(1)
	c.publishRun("r", 1)
	c.mustGrant(1, "r", 1)
	testkit.Equal(t, "output", string(c.output(1).Data), "abc")
}

func TestOutputExpiresLikeAResult(t *testing.T) {
	c := writingCluster(t, "abc")
	c.now += 30 * minute
	c.settleLease("r", Settle{})
	c.now += hour - 1
	c.housekeepAll(9)
	testkit.Equal(t, "before", string(c.output(1).Data), "abc")
	c.now++
	testkit.Equal(t, "at its time", c.output(1), Output{})
	c.housekeepAll(9)
	testkit.Equal(t, "records", c.outputRecords(), []int{0, 0, 0})
}

func TestOutputEndsWithAnEraseOrItsGroup(t *testing.T) {
	for name, end := range map[string]func(*testCluster){
		"erase": func(c *testCluster) { c.erase("r", 1, "") },
		"group": func(c *testCluster) { c.do(dropOf(1)); c.removeAll(9) },
	} {
		c := writingCluster(t, "secret")
		end(c)
		testkit.Equal(t, name, answer(c.tablesWith("secret"), c.output(1)), answer([]byte(nil), Output{}))
		c.now += hour
		c.housekeepAll(9)
		testkit.Equal(t, name+": records", c.outputRecords(), []int{0, 0, 0})
	}
}
