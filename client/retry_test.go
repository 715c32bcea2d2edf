package client

import (
	"fmt"
	"testing"
	"time"
)

func TestLongWaitsDoNotOverflow(t *testing.T) {
	p := RetryPolicy{Min: time.Minute, Max: time.Hour}
	for failures := 7; failures < 100; failures++ {
		equal(t, fmt.Sprint("wait ", failures), p.wait(failures, 0), time.Hour)
	}
}
