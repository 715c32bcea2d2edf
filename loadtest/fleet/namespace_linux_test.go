package fleet

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

// TestNamespaces runs each case of cutTest in a new network namespace.
func TestNamespaces(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	for _, name := range []string{"nodes", "sites"} {
		var out strings.Builder
		code, err := RunInNamespace(t.Context(), []string{name}, name == "sites", &out, &out)
		if errors.Is(err, ErrNoNamespace) {
			t.Skip(err)
		}
		if code != 0 || err != nil {
			t.Errorf("%s: exit %d, %v\n%s", name, code, err, out.String())
		}
	}
}

// cutTest cuts nodes or sites off, and checks which nodes reach each other.
func cutTest(name string) int {
	cut := cutOff
	if name == "sites" {
		cut = loseSites
	}
	if err := cut(context.Background(), testkit.Must(os.MkdirTemp("", name))); err != nil {
		fmt.Println(err)
		return 1
	}
	return 0
}

// oneWay checks in the neighbour tables which direction is blocked.
func oneWay(nodes []*Node, way CutDirection) error {
	for _, d := range []struct {
		from, to int
		cut      bool
	}{{0, 1, way != Inbound}, {1, 0, way != Outbound}} {
		got, err := get(nodes[d.from].spec.Addresses.HTTP, "/neighbour?of="+ipOf(d.to))
		if err != nil {
			return err
		}
		if strings.Contains(got, blackholeMAC) != d.cut {
			return fmt.Errorf("%v: node-%d sends to node-%d at %q", way, d.from+1, d.to+1, got)
		}
	}
	return nil
}
