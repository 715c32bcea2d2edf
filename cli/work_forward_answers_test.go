package cli

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/fakemodel"
	"github.com/waystation/waystation/internal/testkit/fakenode"
)

func chatStream(chunks int, text string) fakemodel.Response {
	chunk := `data: {"model":"` + strings.Repeat("m", 170) + `","choices":[{"delta":{"content":"` + text + `"}}]}` + "\n\n"
	return fakemodel.Response{Status: 200, Type: "text/event-stream", Body: strings.Repeat(chunk, chunks) + "data: [DONE]\n\n"}
}

func TestAModelsAnswerIsWholeOrDead(t *testing.T) {
	startNode(t)
	viaFallback := "--forward http://" + unusedAddr(t) + " --fallback"
	for i, x := range []struct {
		chunks, width int
		flags, says   string
	}{
		{500, 1, "--forward", ""},
		{6000, 1, "--forward", ""},
		{6000, 1, "--stream-output --forward", ""},
		{4500, 1, viaFallback, ""}, // this answer fits into a result only if the fallback's JSON wrapper is not added
		{500, 1, "--max-result 65536 --forward", "raise --max-result"},
		{20, 60_000, "--forward", "shorter answer"},
		{20, 60_000, viaFallback, "shorter answer"},
	} {
		g, answer := fmt.Sprint("g", i), chatStream(x.chunks, strings.Repeat("~", x.width))
		mustRun(t, "", "group", "create", g, "--repos", g)
		startCommand(t, strings.Fields("work --max 1 --group "+g+" "+x.flags+" "+serveForward(t, answer.ServeHTTP))...)
		for _, follow := range []string{" --follow", ""} {
			r := line(t, "x", "call --id a --repo "+g+" --group "+g+follow)
			whole := r.code == exitOK && r.err == "" && strings.Count(r.out, "~") == x.chunks && strings.HasSuffix(r.out, "[DONE]\n\n")
			if whole != (x.says == "") || !strings.Contains(r.err, x.says) || whole && len(answer.Body) <= command.MaxResultBytes && r.out != answer.Body {
				t.Errorf("%+v%s: exit code %d, %d bytes, %s", x, follow, r.code, len(r.out), r.err)
			}
		}
	}
}

func TestAResultIsWholeOrDead(t *testing.T) {
	startNode(t)
	page := serveForward(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		_, _ = w.Write(body)
	})
	for i, x := range []struct {
		size        int
		flags, says string
	}{
		{100_000, "--forward " + page, ""},
		{command.MaxResultBytes, "--forward " + page, ""},
		{command.MaxResultBytes + 1, "--forward " + page, "--max-result 0"},
		{command.MaxResultBytes + 1, "--stream-output --forward " + page, "--max-result 0"},
		{10, "--max-result 10 --forward " + page, ""},
		{11, "--max-result 10 --forward " + page, "more than 10 bytes"},
		{command.MaxResultBytes, "--keep-output -- cat", ""},
		{command.MaxResultBytes + 1, "--keep-output -- cat", "omit --keep-output"},
	} {
		g, content := fmt.Sprint("g", i), strings.Repeat("x", x.size)
		mustRun(t, "", "group", "create", g, "--repos", g)
		startCommand(t, strings.Fields("work --max 1 --group "+g+" "+x.flags)...)
		r := line(t, content, "call --repo "+g+" --group "+g)
		whole, dead := r.code == exitOK && r.out == content, r.code == exitFailure && r.out == ""
		if whole != (x.says == "") || whole == dead || !strings.Contains(r.err, x.says) {
			t.Errorf("%+v: exit code %d, %d bytes, %s", x, r.code, len(r.out), r.err)
		}
	}
}

func TestWithoutAResultAResponseMayHaveAnySize(t *testing.T) {
	startNode(t)
	mustRun(t, "", "group", "create", "g")
	page := fakemodel.Response{Status: 200, Body: strings.Repeat("x", command.MaxResultBytes+1)}
	startCommand(t, "work", "--group", "g", "--max-result", "0", "--forward", serveForward(t, page.ServeHTTP))
	line(t, "x", "call --repo r --group g").says(t, exitOK, "is done, and there is no result")
}

func TestUsageIsTheCost(t *testing.T) {
	startNode(t)
	url := serveForward(t, fakemodel.Response{Status: 200, Body: `{"choices":[{"finish_reason":"stop"}],"usage":{"total_tokens":500,"prompt_tokens_details":{"cached_tokens":100}}}`}.ServeHTTP)
	for mode, want := range map[string]uint32{"--usage-cost": 500, "--usage-cost=false": 0, "--usage-skip-cached": 400} {
		n := fakenode.Start(t)
		sent := n.Deliver("r")
		mustRun(t, "", "work", "--group", "g", "--max", "1", "--addr", n.Addr, "--forward", url, "--usage-cost", mode)
		_, settled := sent.Read()
		testkit.Equal(t, mode, settled[0].GetCost(), want)
	}
	// The budget is 1000. The second packet fits only if the first is charged 7, and the third only if the second is charged 500 instead of 993.
	mustRun(t, "", "group", "create", "g", "--budget", "1000/h")
	for _, x := range []struct{ cost, flags, log string }{{"7", "", "--usage-cost"}, {"993", "--usage-cost", ""}, {"493", "", "cost of 493"}} {
		mustRun(t, "x", "send", "--repo", "r", "--cost", x.cost)
		line(t, "", "work --max 1 --group g --forward "+url+" "+x.flags).says(t, exitOK, x.log)
	}
}

func TestRequestsThatRanNoModelCostNoTokens(t *testing.T) {
	for status, free := range map[int]bool{200: true, 400: true, 429: true, 500: true, 502: true, 504: false} {
		url, n := serveForward(t, fakemodel.Response{Status: status, Body: `{"data":[]}`}.ServeHTTP), fakenode.Start(t)
		sent := n.Deliver("r")
		cli(t, "", "work", "--group", "g", "--max", "1", "--addr", n.Addr, "--forward", url, "--usage-cost")
		_, settled := sent.Read()
		testkit.Equal(t, http.StatusText(status), settled[0].Cost != nil && settled[0].GetCost() == 0, free)
	}
}

func TestRefusalCostsNothingWithoutUsageCost(t *testing.T) {
	for status, free := range map[int]bool{429: true, 503: true, 500: false} {
		url, n := serveForward(t, fakemodel.Response{Status: status}.ServeHTTP), fakenode.Start(t)
		sent := n.Deliver("r")
		cli(t, "", "work", "--group", "g", "--max", "1", "--addr", n.Addr, "--forward", url)
		_, settled := sent.Read()
		testkit.Equal(t, http.StatusText(status), settled[0].Cost != nil && settled[0].GetCost() == 0, free)
	}
}

func TestFallbacksAnswerWithoutUsageCostsTheEstimate(t *testing.T) {
	down := serveForward(t, fakemodel.Response{Status: 500}.ServeHTTP)
	spare := serveForward(t, fakemodel.Response{Status: 200, Body: `{"choices":[{"finish_reason":"stop"}]}`}.ServeHTTP)
	n := fakenode.Start(t)
	sent := n.Deliver("r")
	mustRun(t, "", "work", "--group", "g", "--max", "1", "--addr", n.Addr, "--forward", down, "--fallback", spare, "--usage-cost")
	_, settled := sent.Read()
	testkit.Equal(t, "cost", settled[0].GetCost(), 1)
}

func TestRequestThatTimesOutReportsItsEstimate(t *testing.T) {
	url := serveForward(t, func(_ http.ResponseWriter, r *http.Request) {
		if _, _ = io.Copy(io.Discard, r.Body); r.Method == http.MethodPost {
			<-r.Context().Done()
		}
	})
	n := fakenode.Start(t)
	sent := n.Deliver("r")
	cli(t, "", "work", "--group", "g", "--max", "1", "--addr", n.Addr, "--forward", url, "--timeout", "1s")
	_, settled := sent.Read()
	testkit.Equal(t, "cost", settled[0].GetCost(), 1)
}

func TestFailedPacketsKeepNoOthersOut(t *testing.T) {
	startNode(t)
	line(t, "", "group create g --backoff-base 10ms --backoff-max 10ms").says(t, exitOK)
	for range 6 {
		line(t, "x", "send --repo bad --unordered").says(t, exitOK)
	}
	var failures atomic.Int32
	url := serveForward(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Waystation-Base-Repo") == "bad" {
			failures.Add(1)
			w.WriteHeader(http.StatusGatewayTimeout)
		}
	})
	startCommand(t, "work", "--group", "g", "--breaker-rest", "1h", "--forward", url)
	until(t, "enough failures for the breaker", func() bool { return failures.Load() >= 10 })
	awaitOut(t, func(out string) bool {
		mustRun(t, "x", "call", "--repo", "good", "--group", "g")
		return strings.Count(out, "bad#") == 6
	}, "dead", "list", "--group", "g")
}

func TestHeadersStayWithTheirOrigin(t *testing.T) {
	startNode(t)
	mustRun(t, "", "group", "create", "g")
	serve := func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/spare" {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		fmt.Fprint(w, r.Header["Authorization"], r.Header["Content-Type"])
	}
	first, other := serveForward(t, serve), serveForward(t, serve)
	for spare, want := range map[string]string{first: `"[secret] [a/b]"`, other: `"[] [a/b]"`} {
		w := startCommand(t, strings.Fields("work --group g --header Authorization:secret --header Content-Type:a/b --forward "+first+" --fallback "+spare+"/spare")...)
		line(t, "x", "call --repo r --group g").says(t, exitOK, want)
		w.stop()
	}
}

func TestTheFallbackMayBeAnotherProvider(t *testing.T) {
	startNode(t)
	mustRun(t, "", "group", "create", "g")
	var asked atomic.Int32
	limited := serveForward(t, func(w http.ResponseWriter, _ *http.Request) {
		asked.Add(1)
		w.WriteHeader(http.StatusTooManyRequests)
	})
	spare := serveForward(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Header["A"], r.Header["B"]) })
	for flags, requests := range map[string]int32{"": 2, "--fallback-status 429": 1} {
		w := startCommand(t, strings.Fields("work --group g --header A:1 --fallback-header B:2 --forward "+limited+" --fallback "+spare+" "+flags)...)
		line(t, "x", "call --repo r --group g").says(t, exitOK, `"[] [2]"`)
		testkit.Equal(t, "requests to the service", asked.Swap(0), requests)
		w.stop()
	}
}
