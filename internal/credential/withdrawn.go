package credential

import (
	"context"
	"strings"
	"time"

	"google.golang.org/grpc/stats"

	"github.com/waystation/waystation/internal/protocol/apikey"
)

// If an issuer withdraws a signing key, the nodes refuse its tokens although they have not expired. A TokenFunc that keeps
// its token until it expires must learn of that. So a tokenSource watches how calls end, and tells the next fetch.

type withdrawnKey struct{}

// WithdrawnToken returns the token that a node has refused for its signing key, or "". ctx is that of a TokenFunc.
func WithdrawnToken(ctx context.Context) string {
	token, _ := ctx.Value(withdrawnKey{}).(string)
	return token
}

// AwaitReplacement fetches a token again if the error, which may be nil, refuses the current token for its signing key. It reports
// whether the new token is different. It blocks during the fetch.
func (c *Config) AwaitReplacement(ctx context.Context, refusal error) bool {
	s := c.tokens
	if s == nil || !isWithdrawal(refusal) {
		return false
	}
	s.mu.Lock()
	withdrawn := s.token
	s.withdrawn, s.token, s.nextFrom = withdrawn, "", time.Time{}
	s.mu.Unlock()
	token, err := s.get(ctx)
	return err == nil && token != withdrawn
}

func isWithdrawal(err error) bool {
	return err != nil && strings.Contains(err.Error(), apikey.WithdrawnKey)
}

// refusalWatcher implements stats.Handler, which sees the end of streams as well as of single calls.
type refusalWatcher struct{ *tokenSource }

func (w refusalWatcher) HandleRPC(_ context.Context, event stats.RPCStats) {
	if end, ok := event.(*stats.End); ok && isWithdrawal(end.Error) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.withdrawn = w.token
	}
}

func (refusalWatcher) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context { return ctx }

func (refusalWatcher) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }

func (refusalWatcher) HandleConn(context.Context, stats.ConnStats) {}
