package cli

import (
	"strings"
	"testing"
)

func TestNamespaceCommands(t *testing.T) {
	startNode(t)
	for _, x := range []struct {
		line string
		code int
		want string // in the output, with single blanks
	}{
		{"namespace create shop --retention 2d --disk-bytes 1GiB", 0, "retention 2d dedup window 1h (the cluster's) largest packet 8MiB (the cluster's)"},
		{"namespace create shop", 1, "there is one of this name"},
		{"namespace create", 2, "want one namespace"},
		{"namespace create Shop", 2, "lower-case"},
		{"namespace create x --retention 5s", 2, "must be 1m to 3650d, or 0 for the cluster's value"},
		{"namespace create x --retention soon", 2, "want a duration such as 30m, 12h or 7d, or cluster"},
		{"namespace create x --max-packet-bytes 9MiB", 2, "at most 8MiB"},
		{"namespace create x --backlog-packets -1", 2, "--backlog-packets"},
		{"namespace create x --keep 30d", 2, "retention of 7d"},
		{"namespace set shop", 2, "give a setting"},
		{"namespace set shpo --keep 1h", 1, `did you mean "shop"?`},
		{"namespace set shop --namespace default --keep 1h", 2, "leave one out"},
		{"namespace set --keep 2d", 0, "namespace default version 2"},
		{"namespace set --namespace shop --retention cluster --disk-bytes none --backlog-packets 10", 0, "retention 7d (the cluster's)"},
		{"namespace list", 0, "default cluster cluster cluster cluster cluster none 2d shop cluster cluster cluster 10 cluster none none"},
		{"group create g --namespace shop", 0, "group g"},
		{"send --namespace shop --repo r", 0, ""},
		{"namespace show shop --output json", 0, `"packets":"1"`},
		{"namespace delete default --yes", 2, "cannot be deleted"},
		{"namespace delete --namespace shop --yes", 2, "want one namespace"},
		{"namespace delete shop", 2, "delete shop (1 group; 1 packet, "},
		{"namespace delete shop --yes", 0, "deleted: shop"},
		{"namespace show shop", 1, "there is no namespace"},
		{"namespace create shop", 0, "groups 0 stored 0 packets, 0 bytes"},
		{"namespace create team --packets-per-second 500", 0, "500"},
		{"namespace create team --packets-per-second 500", 0, "500"},
		{"namespace set team --packets-per-second 77", 0, "77"},
		{"namespace create team --packets-per-second 500", 1, "there is one of this name"},
		{"namespace show team", 0, "77"},
		{"namespace set team --packets-per-second none", 0, ""},
		{"namespace create team --packets-per-second 500", 1, "there is one of this name"},
	} {
		r := cli(t, "hello", strings.Fields(x.line)...)
		if text := strings.Join(strings.Fields(r.out+r.err), " "); r.code != x.code || !strings.Contains(text, x.want) {
			t.Errorf("%s: exit %d: %s", x.line, r.code, text)
		}
	}
}
