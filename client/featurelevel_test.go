package client

import (
	"fmt"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/waystation/waystation/internal/testkit"
)

// forgetLevel makes the client ask the scripted node for the feature level.
func (s *scriptedClient) forgetLevel() {
	s.levelConfirmed.Store(false)
	s.describe.Store(true)
}

func TestNothingIsSentThatAnOlderNodeWouldIgnore(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		ctx := t.Context()
		s.forgetLevel()
		for name, call := range map[string]func() error{
			"unordered":     func() error { return testkit.ErrorOf(s.Publish(ctx, &Packet{RepoID: "r", Unordered: true})) },
			"timer":         func() error { return testkit.ErrorOf(s.Publish(ctx, &Packet{RepoID: "r", TimerAt: unix(1e9)})) },
			"id by content": func() error { return testkit.ErrorOf(s.Call(ctx, &Packet{RepoID: "r", IDByContent: true}, "g")) },
			"forget idle":   func() error { return testkit.ErrorOf(s.Publish(ctx, &Packet{RepoID: "r", ForgetIdle: true})) },
			"wide queue": func() error {
				return testkit.ErrorOf(s.Publish(ctx, &Packet{RepoID: "sqs/q.fifo/queuewideabcdefgh/g"}))
			},
			"cancel": func() error { return testkit.ErrorOf(s.CancelInGroup(ctx, "r", 1, "g")) },
			"newest": func() error { return testkit.ErrorOf(s.CreateGroup(ctx, "g", GroupSettings{NewestBy: new("repo")})) },
			"period": func() error {
				return testkit.ErrorOf(s.UpdateGroup(ctx, "g", GroupSettings{RatePeriod: new(time.Minute)}))
			},
		} {
			out := background(func() []any { return testkit.Values(call()) })
			s.next("a:1", 0).send(`cluster_id:"c" feature_level:18 supported_feature_level:19`)
			err := lastError(out)
			testkit.Equal(t, name, ErrorCode(err), CodeUnimplemented)
			mentions(t, fmt.Sprint(err), "update all nodes")
			s.calls.expect(t, name)
		}
	})
}

func TestTheLevelIsAskedForUntilItIsReached(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		s.forgetLevel()
		go s.CancelIDInGroup(t.Context(), "r", "id", "g")
		s.next("a:1", 0).send(``) // a node that is still starting gives an empty answer
		s.next("a:1", 100*time.Millisecond).send(`cluster_id:"c" feature_level:19`)
		s.next("a:1", 0).expect(`repo_id:"r" packet_id:"id" group:"g"`).end(codes.NotFound)
		go s.CancelInGroup(t.Context(), "r", 1, "g")
		s.next("a:1", 0).expect(`repo_id:"r" sequence:1 group:"g"`).end(codes.NotFound)

		_, err := s.CancelInGroup(t.Context(), "r", 1, "")
		testkit.Equal(t, "without a group", ErrorCode(err), CodeInvalidArgument)
	})
}
