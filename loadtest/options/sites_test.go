package options

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
)

const allSiteFlags = "--sites a,b,c --rtt 20ms,80ms,90ms --loss 1% --bandwidth 0,8Mbit,1Gbit --prefer b,a " +
	"--fault site:every=4s,by=cut,only=c,times=2,link:every=12s,way=one,only=a-c"

func TestSites(t *testing.T) {
	o, err := Parse(strings.Fields(allSiteFlags), io.Discard)
	testkit.NoError(t, err)
	testkit.Equal(t, "links", o.Sites.Links(), []Link{
		{0, 1, "a-b", 20 * time.Millisecond, 0.01, 0}, {0, 2, "a-c", 80 * time.Millisecond, 0.01, 1e6}, {1, 2, "b-c", 90 * time.Millisecond, 0.01, 125e6},
	})
	testkit.Equal(t, "faults", o.Faults, []Fault{
		{Kind: SiteLoss, Every: 4 * time.Second, For: 2 * time.Second, By: "cut", Only: "c", Times: 2},
		{Kind: LinkCut, Every: 12 * time.Second, For: 5 * time.Second, OneWay: true, Only: "a-c"},
	})
	testkit.Equal(t, "nodes, fifth node", []int{o.Nodes, o.Sites.Of(4)}, []int{3, 1})
}

func TestSitesAreRefused(t *testing.T) {
	for args, want := range map[string]string{
		"--rtt 20ms":                                  "add --sites",
		"--fault site:every=5s":                       "add --sites",
		"--sites a":                                   "2 to 5 sites",
		"--sites a,b,a":                               "its own name",
		"--sites a,b,":                                "its own name",
		"--sites a,b,c --nodes 2":                     "needs a node",
		"--sites a,b,c --rtt 1ms,2ms":                 "one for each of a-b, a-c, b-c",
		"--sites a,b --rtt 20":                        "must be a duration",
		"--sites a,b --loss 0.01":                     "percent sign",
		"--sites a,b --loss NaN%":                     "0% to 20%",
		"--sites a,b --bandwidth 10MB":                "1Mbit to 100Gbit",
		"--sites a,b --prefer c":                      "one of a, b",
		"--sites a,b --scenario soak":                 "cannot be combined",
		"--sites a,b --fault site:every=5s":           "three sites",
		"--sites a,b,c --fault link:every=5s,only=a":  "one of a-b, a-c, b-c",
		"--sites a,b,c --fault site:every=5s,by=fire": "kill or cut",
		"--sites a,b,c --fault site:every=5s,times=0": "1 to 100",
	} {
		if _, err := Parse(strings.Fields(args), io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want it to say %q", args, err, want)
		}
	}
}

// If the parser accepts the flags, the settings of every link must be within their valid ranges.
func FuzzSites(f *testing.F) {
	f.Add(allSiteFlags)
	f.Add("--sites a,b --rtt -1s --loss Inf% --bandwidth NaNGbit")
	f.Fuzz(func(t *testing.T, args string) {
		o, err := Parse(strings.Fields(args), io.Discard)
		if err != nil {
			return
		}
		for _, l := range o.Sites.Links() {
			if possible := l.RTT >= 0 && l.Loss >= 0 && l.Loss < 1 && l.Bandwidth >= 0; !possible {
				t.Errorf("%+v", l)
			}
		}
	})
}
