package cli

import (
	"context"
	"fmt"
)

// warnUnknownVariant says that a worker gets no packets because its group has no such variant: a name that is misspelt would else
// look like a group without packets. What cannot be found out is left to the work itself.
func warnUnknownVariant(ctx context.Context, s Streams, addr, group, variant string) {
	if variant == "" {
		return
	}
	n, err := connect(ctx, s, addr)
	if err != nil {
		return
	}
	defer n.close()
	g, err := fetchGroup(ctx, n, group)
	if has := g.GetSettings().GetVariant(); err == nil && has != variant {
		if has == "" {
			has = "none"
		}
		fmt.Fprintf(s.Err, "waystation: work: this worker gets no packets until group %s has the variant %s (it has: %s): `group set %s --variant %s=5%%`\n",
			printable(group), printable(variant), printable(has), printable(group), printable(variant))
	}
}
