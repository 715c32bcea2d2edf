package host

import "testing"

func TestOpenFiles(t *testing.T) {
	if n := OpenFileLimit(); n < 64 {
		t.Errorf("%d files", n)
	}
}
