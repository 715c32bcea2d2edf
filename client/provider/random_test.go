package provider_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/client/provider"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/fakemodel"
)

// reply is one way in which the random provider responds. The status 0 is a timeout.
type reply struct {
	status int
	body   string
	billed bool // the model has answered
}

const firstChunk = `data: {"choices":[{"delta":{"content":"Yes"}}]}` + "\n\n"

var (
	goodReply      = reply{200, `{"choices":[{"message":{"content":"Yes"},"finish_reason":"stop"}]}`, true}
	refusedReplies = []reply{{status: 503}, {status: 429}, {status: 401}, {status: 498}, {200, `{"error":{"message":"busy","code":429}}`, false}}
	costlyReplies  = []reply{
		{200, `{"candidates":[{"finishReason":"MALFORMED_FUNCTION_CALL"}],"usageMetadata":{"totalTokenCount":9}}`, true},
		{200, `{"choices":[],"usage":{"total_tokens":9}}`, true},
		{200, firstChunk, true},
		{200, firstChunk + `data: {"error":{"type":"overloaded_error","message":"Overloaded"}}` + "\n\n", true},
		{200, firstChunk + `data: {"error":{"message":"bad role","code":400}}` + "\n\n", true},
		{200, `data: {"own":"format"}` + "\n\n" + `data: {"error":{"message":"busy","code":503}}` + "\n\n", true},
		{status: 0},
		{status: 500},
		{500, fakemodel.Outages["OpenAI failure"].Body, false},
		{status: 502},
		{status: 504},
		{status: 400},
	}
)

func (r reply) failure() *provider.Failure {
	switch r.status {
	case 0:
		return &provider.Failure{Err: context.DeadlineExceeded}
	case http.StatusOK:
		return (&provider.Answer{Asked: true}).Read(nil, strings.NewReader(r.body), nil)
	}
	return readError(r.status, "", r.body)
}

// queued is a repository's first packet in a model of a group with the default settings.
type queued struct {
	client.Delivery
	failures, attempts, paid int
	readyAt                  time.Time
}

// drain works off the repositories with one worker, and calls ended for each packet. It fails if that takes more than a month.
// A hold delays only its own packet here, which is the worst case for the number of requests.
func drain(t *testing.T, j *provider.Judge, repos, packets int, tenants bool, respond func(*queued) reply, ended func(_ *queued, verdict string)) {
	var lanes []*queued
	for i := range repos {
		if lanes = append(lanes, &queued{Delivery: client.Delivery{RepoID: fmt.Sprint(i), Sequence: 1}}); tenants {
			lanes[i].Tenant = fmt.Sprint(i % 4)
		}
	}
	for start := time.Now(); len(lanes) > 0; {
		p := slices.MinFunc(lanes, func(a, b *queued) int { return a.readyAt.Compare(b.readyAt) })
		<-time.After(max(time.Until(p.readyAt), 0) + 100*time.Millisecond)
		r := respond(p)
		err := j.Settle(t.Context(), &p.Delivery, time.Now(), r.failure())
		got := verdict(err)
		if r.billed && (!slices.Contains([]string{"done", "charged", "dead"}, got) || err != nil && provider.CountsForBreaker(err)) {
			t.Fatalf("a billed answer is an outage: %s: %v", got, err)
		}
		if time.Since(start) > 30*24*time.Hour {
			t.Fatalf("packet %s #%d is still sent: %v", p.RepoID, p.Sequence, err)
		}
		if !slices.Contains(refusedReplies, r) {
			p.paid++
		}
		if p.failures++; got == "charged" {
			p.attempts++
		}
		if p.readyAt = time.Now().Add(time.Second << min(p.failures-1, 5)); hasDelay(err, provider.DefaultGrace/2) {
			p.readyAt = time.Now().Add(provider.DefaultGrace / 2)
		}
		if got != "done" && got != "dead" && p.attempts < 5 {
			continue
		}
		ended(p, got)
		if *p = (queued{Delivery: p.Delivery, readyAt: time.Now()}); p.Sequence == uint64(packets) {
			lanes = slices.DeleteFunc(lanes, func(x *queued) bool { return x == p })
		}
		p.Sequence++
	}
}

// Each seed has packets that always fail in one way, and a share of random failures. With the default settings, the grace period has room
// for 24 requests and the rest of a day for 288. The group allows 5 attempts.
func TestARandomProviderIsNeverPaidWithoutBound(t *testing.T) {
	for seed := range uint64(200) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				rng := rand.New(rand.NewPCG(seed, 0))
				all, noise, badShare, checkPasses := slices.Concat(refusedReplies, costlyReplies), rng.Float64()*0.8, rng.Float64(), rng.IntN(4) > 0
				j := &provider.Judge{HoldGroup: rng.IntN(2) == 0, Grace: provider.DefaultGrace, Probe: func(context.Context, *provider.Failure) bool { return checkPasses }}
				repos, always := 1+rng.IntN(6), map[string]reply{}
				most := 24 + 5
				if !checkPasses || repos >= 3 {
					most += 288
				}
				drain(t, j, repos, 3, rng.IntN(2) == 0, func(p *queued) reply {
					key := fmt.Sprint(p.RepoID, "#", p.Sequence)
					if _, chosen := always[key]; !chosen {
						if always[key] = goodReply; rng.Float64() < badShare {
							always[key] = costlyReplies[rng.IntN(len(costlyReplies))]
						}
					}
					if rng.Float64() < noise {
						return all[rng.IntN(len(all))]
					}
					return always[key]
				}, func(p *queued, _ string) {
					if p.paid > most {
						t.Errorf("packet %s #%d was paid for %d times", p.RepoID, p.Sequence, p.paid)
					}
				})
			})
		})
	}
}

func TestRandomRefusalsCostNoAttempt(t *testing.T) {
	for seed, share := range []float64{0.1, 0.3, 0.45, 0.5, 0.55, 0.7, 0.7, 0.7, 0.9, 0.97} {
		testkit.Bubble(t, func(t *testing.T) {
			rng, charged := rand.New(rand.NewPCG(uint64(seed), 0)), 0
			j := &provider.Judge{HoldGroup: seed%3 == 0, Grace: provider.DefaultGrace * time.Duration(seed%2)}
			drain(t, j, 20, 15, seed%4 == 0, func(*queued) reply {
				if rng.Float64() < share {
					return reply{status: 503}
				}
				return goodReply
			}, func(p *queued, _ string) { charged += p.attempts })
			testkit.Equal(t, fmt.Sprint("attempts with a share of ", share), charged, 0)
		})
	}
}

func TestAnOutageOfHoursCostsNoPacket(t *testing.T) {
	for _, x := range []struct {
		status, repos int
		checkPasses   bool
	}{{503, 1, true}, {502, 1, false}, {0, 1, false}, {500, 5, true}} {
		testkit.Bubble(t, func(t *testing.T) {
			end := time.Now().Add(8 * time.Hour)
			j := &provider.Judge{Grace: provider.DefaultGrace, Probe: func(context.Context, *provider.Failure) bool { return x.checkPasses }}
			drain(t, j, x.repos, 3, false, func(*queued) reply {
				if time.Now().Before(end) {
					return reply{status: x.status}
				}
				return goodReply
			}, func(_ *queued, got string) { testkit.Equal(t, fmt.Sprintf("%+v", x), got, "done") })
		})
	}
}

func hasDelay(err error, delay time.Duration) bool {
	return err != nil && reflect.DeepEqual(err, client.RetryAfter(errors.Unwrap(err), delay))
}
