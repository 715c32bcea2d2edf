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

// TestNamespaces runs cutTest in a new network namespace. Without the rights for one, the error
// must say so.
func TestNamespaces(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	var out strings.Builder
	code, err := RunInNamespace(t.Context(), []string{"cut-test"}, &out, &out)
	if errors.Is(err, ErrNoNamespace) {
		t.Logf("not here: %v", err)
		return
	}
	if code != 0 || err != nil {
		t.Fatalf("exit %d, %v\n%s", code, err, out.String())
	}
}

// cutTest cuts nodes off in each direction, and checks which nodes reach each other.
func cutTest() int {
	if err := cutAndLook(context.Background()); err != nil {
		fmt.Println(err)
		return 1
	}
	return 0
}

func cutAndLook(ctx context.Context) error {
	dir, err := os.MkdirTemp("", "cut")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	network, _, err := NewNetwork(dir, Geography{})
	if err != nil {
		return err
	}
	if err := cutOff(ctx, dir, network, oneWay); err != nil || CheckTaps() != nil {
		return err
	}
	return loseSites(ctx, testkit.Must(os.MkdirTemp(dir, "sites")))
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
