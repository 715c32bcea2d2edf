package server

import (
	"context"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/internal/protocol/feature"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/api"
)

// A start usually takes a moment, so calls simply wait for it. But it can also take for ever, without a majority. The commands with
// which an operator finds out why must then answer, and all other calls must be told that the node is starting.
const (
	// quietStart is how long gRPC connections stay unanswered, so that clients with several addresses choose another node.
	quietStart = 2 * time.Second
	// longStart is the time after which the cluster's description and the findings no longer wait for the start.
	longStart = 5 * time.Second
	// startPatience is how long any other gRPC call waits. It is shorter than the time limit of a command.
	startPatience = 10 * time.Second
	// httpStartPatience is how long a request over HTTP waits. It is shorter, so that a long poll of SQS still ends within 25 s.
	httpStartPatience = 4 * time.Second
)

// startGate holds back the calls that arrive while the node starts.
type startGate struct {
	began   time.Time
	ended   context.Context // canceled when the start has succeeded or failed
	end     context.CancelFunc
	serving atomic.Bool
	opened  atomic.Pointer[node] // set once the API's calls have the node's services
	joining func() bool          // reports whether the node looks for its cluster; may be nil
}

func newStartGate() *startGate {
	g := &startGate{began: time.Now()}
	g.ended, g.end = context.WithCancel(context.Background())
	return g
}

// wait blocks until the start has ended, ctx has ended, or the time has passed.
func (g *startGate) wait(ctx context.Context, limit time.Duration) {
	select {
	case <-g.ended.Done():
	case <-ctx.Done():
	case <-time.After(limit):
	}
}

// admit blocks until a starting node can serve a gRPC method, or returns the refusal.
func (g *startGate) admit(ctx context.Context, method string) error {
	explains := method == waystationv1.Waystation_DescribeCluster_FullMethodName || method == waystationv1.Waystation_ListFindings_FullMethodName
	if explains {
		g.wait(ctx, longStart-time.Since(g.began))
	} else {
		g.wait(ctx, startPatience)
	}
	if g.serving.Load() || explains && g.canExplain() {
		return nil
	}
	return api.GRPCError(api.Unavailable("the node is starting: "+g.progress(), time.Second))
}

// canExplain reports whether a starting node answers with its description of the cluster and its findings.
func (g *startGate) canExplain() bool {
	n := g.opened.Load()
	return n != nil && n.meta.View().Created() && time.Since(g.began) >= longStart
}

// progress says what the start waits for. It names no node, because the caller has not shown a key yet.
func (g *startGate) progress() string {
	switch n := g.opened.Load(); {
	case n != nil && !n.meta.View().Created():
		return "it waits for its first copy of the cluster's state; `status` at another node shows the progress"
	case n != nil && n.meta.View().Cluster.FeatureLevel < feature.Oldest:
		return "its cluster is from before release 0.6.0: " + oldClusterSteps
	case n != nil && len(n.member.Contact().Leaderless) > 0:
		return "it waits for a majority of its cluster; `status` names the missing nodes"
	case n != nil:
		return "it catches up with its cluster; send again"
	case g.joining != nil && g.joining():
		return "it has no cluster yet, and waits for the nodes of --join; its log says why they do not admit it"
	}
	return "it reads its data folder, which can take minutes after a crash; send again"
}

// explainOverHTTP returns a handler for a starting node. It passes the same two calls as admit to the handler of the serving node.
func (g *startGate) explainOverHTTP(starting, serving http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if (r.URL.Path == "/v1/cluster" || r.URL.Path == "/v1/findings") && g.canExplain() {
			serving.ServeHTTP(w, r)
		} else {
			starting.ServeHTTP(w, r)
		}
	})
}
