package command

import (
	"context"
	"fmt"
	"strings"

	"google.golang.org/grpc"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Headline returns a finding's title and subject.
func Headline(f *waystationv1.Finding) string {
	var subject []string
	for _, x := range [][2]string{{"node", f.GetNode()}, {"namespace", f.GetNamespace()}, {"group", f.GetGroup()}, {"repository", f.GetRepoId()}} {
		if x[1] != "" {
			subject = append(subject, x[0]+" "+x[1])
		}
	}
	if len(subject) == 0 {
		return Printable(f.GetTitle())
	}
	return Printable(f.GetTitle() + " (" + strings.Join(subject, ", ") + ")")
}

// explainSilence says why a call got no answer. A node lists its findings even while other calls wait, such as for a leader or for disk space.
func explainSilence(ctx context.Context, conn *grpc.ClientConn, addr string) string {
	ctx, cancel := context.WithTimeout(ctx, ProbeTimeout)
	defer cancel()
	resp, _ := waystationv1.NewWaystationClient(conn).ListFindings(ctx, &waystationv1.ListFindingsRequest{Limit: silenceFindings}) // the key may lack the permission
	var causes string
	for _, f := range resp.GetFindings() {
		if f.GetSeverity() == "critical" {
			causes += "\n  " + Headline(f) + ": " + Printable(f.GetReason())
		}
	}
	if causes == "" {
		return fmt.Sprintf("could not reach %s%s: %s. A change also waits while the cluster has no majority or no disk space, and may still take effect: see `status`",
			addr, proxyHint(addr), noResponseHint)
	}
	return fmt.Sprintf("%s does not answer this request. If it was a change, it may still take effect. The node reports these problems, and `findings` has the remedies:%s", addr, causes)
}

// silenceFindings is how many of the worst findings explainSilence lists.
const silenceFindings = 5
