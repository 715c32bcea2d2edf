package provider_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/client/provider"
	"github.com/waystation/waystation/internal/testkit"
)

func verdict(err error) string {
	switch {
	case err == nil:
		return "done"
	case client.IsDead(err):
		return "dead"
	case strings.Contains(err.Error(), "tenant is held"):
		return "tenant"
	case strings.Contains(err.Error(), "is held"):
		return "held"
	case strings.Contains(err.Error(), "no attempt is charged"):
		return "free"
	}
	return "charged"
}

// Each step names a packet (repository and sequence), its HTTP status and the expected verdict. The step "wait" lets the grace period pass,
// and "day" a day.
// In the cases with tenants, the letter names the tenant, and the digit one of its repositories.
func TestBlame(t *testing.T) {
	for name, steps := range map[string]string{
		"one sender's bad packets":        "a1 422 dead, a2 422 dead, a3 422 dead, a4 422 dead",
		"different rejections":            "a1 400 dead, b1 413 dead, c1 422 dead",
		"rejections among successes":      "a1 400 dead, b1 400 dead, x1 200 done, c1 400 dead",
		"all rejected":                    "a1 400 dead, b1 400 dead, c1 400 free, d1 400 free, wait, c1 400 dead, d1 400 dead",
		"all rejected but one":            "a1 400 dead, b1 400 dead, c1 400 free, x1 200 done, c1 400 dead",
		"one repository fails":            "a1 500 charged, a1 500 charged, a2 500 free, wait, a2 500 charged",
		"two repositories fail":           "a1 500 charged, b1 500 free, a1 500 free, wait, a1 500 charged, b1 500 charged",
		"three repositories fail":         "a1 500 charged, b1 502 free, c1 500 free, wait, a1 500 free, day, a1 500 charged, d1 500 free",
		"three gateway timeouts":          "a1 504 charged, b1 504 free, c1 504 free, wait, a1 504 charged",
		"refusals use up no grace":        "a1 503 free, b1 503 free, day, a1 500 free",
		"one customer has no credit":      "a1 402 free, x1 200 done, a1 402 free, wait, x2 200 done, a1 402 free",
		"hold: all rejected":              "a1 400 dead, b1 400 dead, c1 400 held, d1 400 held, wait, d1 400 dead, c1 400 held",
		"hold: one repository":            "a1 400 dead, a2 400 dead, a3 400 dead",
		"hold: lone bad packet":           "a1 500 held, a1 500 free, wait, a1 500 charged",
		"hold: long outage":               "a1 500 held, b1 502 held, c1 500 held, wait, a1 500 held, b1 500 held",
		"hold: long overload":             "a1 529 held, wait, a1 529 free, b1 529 held, day, a1 529 held",
		"hold: suspects hold nobody":      "a1 429 held, b1 429 held, x1 200 done, a1 429 held, b1 429 held, x2 200 done, a1 429 free, b1 429 free, c1 429 held",
		"hold: suspects lose attempts":    "a1 500 held, x1 200 done, a1 500 free, x2 200 done, a1 500 charged, b1 500 held, a1 500 free",
		"hold: busy rate limit":           "a1 429 held, b1 429 held, wait, b1 200 done, a1 429 held",
		"tenants: one key is limited":     "a1 429 free, a2 429 tenant, x1 200 done, wait, a1 429 tenant, a3 429 tenant, a2 200 done, a4 429 free",
		"tenants: a key is always busy":   "a1 429 free, a2 429 tenant, x1 200 done, x2 200 done, x3 200 done, x4 200 done, wait, a2 200 done, a1 429 free",
		"tenants: a quota ends":           "a1 429 free, a2 429 tenant, a3 200 done, a1 429 free, wait, x1 200 done, a4 429 tenant, x1 200 done, a1 429 tenant, a2 429 tenant",
		"tenants: an outage of three":     "a1 503 free, b1 503 free, c1 503 free, a2 503 tenant, b2 503 tenant, c2 503 tenant",
		"tenants: one key is revoked":     "a1 401 free, x1 200 done, a1 401 free, x2 200 done, a1 401 free, wait, x3 200 done, a1 401 free",
		"tenants: two bad packets":        "a1 500 charged, a2 500 tenant, x1 200 done, a1 500 tenant, a2 500 tenant, wait, x2 200 done, a1 500 charged, a2 500 charged, a3 500 tenant",
		"tenants: the only one, outage":   "a1 500 charged, a2 500 tenant, a3 500 tenant, wait, a1 500 tenant, a2 500 tenant",
		"tenants: invalid requests":       "a1 400 dead, a2 400 dead, a3 400 tenant, x1 200 done, a4 400 tenant, wait, a3 400 dead, a5 400 dead, a6 400 dead",
		"hold, tenants: invalid requests": "a1 400 dead, a2 400 dead, a3 400 tenant, a4 400 tenant, wait, a3 400 dead, a4 400 dead",
		"hold, tenants: outage":           "a1 503 free, a2 503 tenant, b1 503 free, c1 503 held, a1 503 held, wait, b2 503 held",
		"hold, tenants: three keys":       "a1 429 free, x1 200 done, b1 429 free, x1 200 done, c1 429 free, a2 429 tenant, b2 429 tenant",
		"hold, tenants: exhausted keys":   "a1 429 free, b1 429 free, c1 429 held, a2 429 tenant, c2 429 tenant, d1 429 held",
		"hold: outage after a recovery":   "a1 500 held, b1 500 held, b1 200 done, a1 500 held, c1 500 held",
	} {
		testkit.Bubble(t, func(t *testing.T) {
			j := &provider.Judge{HoldGroup: strings.HasPrefix(name, "hold"), Grace: time.Hour}
			for i, step := range strings.Split(steps, ", ") {
				if <-time.After(time.Second); step == "wait" || step == "day" {
					<-time.After(map[string]time.Duration{"wait": time.Hour, "day": 24 * time.Hour}[step])
					continue
				}
				var f *provider.Failure
				if status := testkit.Must(strconv.Atoi(step[3:6])); status != 200 {
					f = readError(status, "", fmt.Sprintf(`{"error":"no","request_id":"%d"}`, i))
				}
				d := &client.Delivery{RepoID: step[:1], Sequence: uint64(step[1])}
				if strings.Contains(name, "tenants") {
					d.RepoID, d.Tenant = step[:2], step[:1]
				}
				err := j.Settle(t.Context(), d, time.Now(), f)
				if verdict(err) != step[7:] || f != nil && f.RefusesPacket() && provider.CountsForBreaker(err) {
					t.Errorf("%s: step %d, %s: %s: %v", name, i+1, step, verdict(err), err)
				}
			}
		})
	}
}

func TestAProvidersOwnErrorForAKeyGetsTheGracePeriod(t *testing.T) {
	j, expired := &provider.Judge{Grace: time.Hour}, readError(400, "", `{"error":{"code":400,"message":"API key expired.","status":"INVALID_ARGUMENT","details":[{"reason":"API_KEY_INVALID"}]}}`)
	for i := range uint64(3) {
		testkit.Equal(t, "verdict", verdict(j.Settle(t.Context(), &client.Delivery{RepoID: "a1", Tenant: "a"}, time.Now(), expired)), "free")
		testkit.NoError(t, j.Settle(t.Context(), &client.Delivery{RepoID: "x1", Sequence: i, Tenant: "x"}, time.Now().Add(time.Millisecond), nil))
	}
}

func TestAWithheldAnswerIsADeadLetterAndNoOutage(t *testing.T) {
	for _, body := range []string{
		`{"object":"chat.completion","choices":[{"finish_reason":"content_filter"}]}`,
		`{"promptFeedback":{"blockReason":"SAFETY"}}`,
	} {
		for _, tenants := range []string{"", "aaaa", "abcd"} {
			j := &provider.Judge{HoldGroup: true, Grace: time.Hour, Probe: func(context.Context, *provider.Failure) bool { return false }}
			for i := range 4 {
				d := &client.Delivery{RepoID: strconv.Itoa(i)}
				if tenants != "" {
					d.Tenant = tenants[i : i+1]
				}
				f := new(provider.Answer).Read(http.Header{"Content-Type": {"application/json"}}, strings.NewReader(body), func([]byte) {})
				if err := j.Settle(t.Context(), d, time.Now(), f); verdict(err) != "dead" || provider.CountsForBreaker(err) {
					t.Errorf("%s, tenants %q, packet %d: %s: %v", body, tenants, i, verdict(err), err)
				}
			}
		}
	}
}

func TestOnlyAPacketThatIsSingledOutPaysForRefusals(t *testing.T) {
	for name, x := range map[string]struct {
		tenant, other string // other is a second repository that is refused with it
		grace         time.Duration
		free          int
	}{
		"alone":               {free: 20},
		"with another":        {other: "b", free: 20},
		"in the grace period": {grace: 30 * time.Minute, free: 30},
		"with its tenant":     {tenant: "t", other: "b", free: 100},
	} {
		testkit.Bubble(t, func(t *testing.T) {
			j, free := &provider.Judge{Grace: x.grace}, 0
			refuse := func(repo string) string {
				return verdict(j.Settle(t.Context(), &client.Delivery{RepoID: repo, Tenant: x.tenant}, time.Now(), readError(429, "", "")))
			}
			if x.other != "" {
				refuse(x.other)
			}
			for ; free < 100 && refuse("a") != "charged"; free++ {
				<-time.After(time.Minute)
				testkit.NoError(t, j.Settle(t.Context(), &client.Delivery{RepoID: "x", Sequence: uint64(free)}, time.Now(), nil))
			}
			testkit.Equal(t, name, free, x.free)
		})
	}
}

func TestTimeoutsOfAServiceThatIsDownSlowDownAndEnd(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		j := &provider.Judge{Grace: time.Hour, Probe: func(context.Context, *provider.Failure) bool { return false }}
		settle := func(after time.Duration) error {
			<-time.After(after)
			return j.Settle(t.Context(), &client.Delivery{RepoID: "a"}, time.Now(), &provider.Failure{Err: context.DeadlineExceeded})
		}
		for i, delay := range []time.Duration{0, 30 * time.Minute} {
			if err := settle(time.Duration(i) * time.Hour); verdict(err) != "free" || !hasDelay(err, delay) {
				t.Errorf("%#v", err)
			}
		}
		testkit.Equal(t, "after a day", verdict(settle(23*time.Hour)), "charged")
	})
}

// A worker must not forget when an excuse began, however many packets fail.
func TestALargeBacklogRenewsNoExcuse(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		j, f := &provider.Judge{Grace: time.Hour}, &provider.Failure{Err: context.DeadlineExceeded}
		settle := func(i uint64) string {
			return verdict(j.Settle(t.Context(), &client.Delivery{RepoID: "a", Sequence: i}, time.Now(), f))
		}
		for i := range uint64(100_002) {
			settle(i)
		}
		<-time.After(time.Hour)
		testkit.Equal(t, "verdicts", []string{settle(1), settle(100_001)}, []string{"charged", "charged"})
	})
}

func TestThreeTenantsCannotHoldTheGroupForLong(t *testing.T) {
	j, f := &provider.Judge{HoldGroup: true, Grace: time.Hour}, readError(429, "Retry-After=3600", "")
	var err error
	for _, tenant := range []string{"a", "b", "c"} {
		err = j.Settle(t.Context(), &client.Delivery{RepoID: tenant + "/r", Tenant: tenant}, time.Now(), f)
	}
	if cause := errors.Unwrap(errors.Unwrap(errors.Unwrap(err))); !reflect.DeepEqual(err, client.HoldGroup(cause, 10*time.Second)) {
		t.Errorf("%#v", err)
	}
}

func TestASlowSuccessDoesNotEndAnOutage(t *testing.T) {
	j, ctx := &provider.Judge{Grace: time.Hour}, t.Context()
	_ = j.Settle(ctx, &client.Delivery{RepoID: "a"}, time.Now(), readError(500, "", ""))
	_ = j.Settle(ctx, &client.Delivery{RepoID: "b"}, time.Now().Add(-time.Hour), nil)
	testkit.Equal(t, "verdict", verdict(j.Settle(ctx, &client.Delivery{RepoID: "c"}, time.Now(), readError(500, "", ""))), "free")
}

func TestAChargedFailureKeepsItsDelay(t *testing.T) {
	err := new(provider.Judge).Settle(t.Context(), &client.Delivery{}, time.Now(), readError(408, "Retry-After=7", ""))
	if verdict(err) != "charged" || !hasDelay(err, 7*time.Second) {
		t.Errorf("%#v", err)
	}
}

func TestOnlySignsOfAnOutageCountForTheBreaker(t *testing.T) {
	for _, x := range []struct {
		status          int
		headers, tenant string
		counts          bool
	}{{503, "", "acme", true}, {401, "", "", true}, {401, "", "acme", false}, {429, "retry-after=1", "", false}, {409, "", "", false}} {
		err := new(provider.Judge).Settle(t.Context(), &client.Delivery{RepoID: "r", Tenant: x.tenant}, time.Now(), readError(x.status, x.headers, ""))
		testkit.Equal(t, fmt.Sprint(x), []bool{provider.CountsForBreaker(err), client.IsDead(err), provider.IsCostly(err)}, []bool{x.counts, false, false})
	}
}

func TestGeminisServerErrorIsAProvidersError(t *testing.T) {
	f := readError(500, "", `{"error":{"code":500,"message":"An internal error has occurred.","status":"INTERNAL"}}`)
	err := (&provider.Judge{Grace: time.Minute}).Settle(t.Context(), &client.Delivery{RepoID: "r"}, time.Now(), f)
	testkit.Equal(t, "the retry is free", strings.Contains(err.Error(), "no attempt is charged"), true)
}
