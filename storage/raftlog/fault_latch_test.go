package raftlog

import (
	"fmt"
	"io"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/waystation/waystation/internal/testkit"
)

func TestFaultOfTheLogReachesItsOwner(t *testing.T) {
	var told []error
	c := damageConfig(vfs.NewMem())
	c.Fatal = func(err error) { told = append(told, err) }
	s, err := OpenLog(c)
	testkit.NoError(t, err)
	_ = s.kv.(*segmentLog).faults.Set(io.EOF)
	_ = s.Close() // Close returns the fault that the test has caused
	testkit.Equal(t, "fatal errors", fmt.Sprint(told), "[write not durable: log: EOF]")
}
