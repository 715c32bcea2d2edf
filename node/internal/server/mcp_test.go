package server_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/internal/access/audit"
)

// These tests build the requests for MCP version 2025-11-25 without an SDK. The tests with SDK clients are in
// systemtest/clients/mcp.

func mcpHeaders(more ...string) []string {
	return append(more, "Content-Type", "application/json", "Accept", "application/json, text/event-stream", "Mcp-Protocol-Version", "2025-11-25")
}

func toolCall(tool, arguments string) string {
	return `{"jsonrpc":"2.0","id":7,"method":"tools/call","params":{"name":"` + tool + `","arguments":` + arguments + `}}`
}

// postMCP returns the HTTP status and the tool's answer, or the raw body if no tool has answered. A tool's error begins with "error: ".
func postMCP(ctx context.Context, web http.RoundTripper, url, body string, headers ...string) string {
	r := testkit.Must(http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body)))
	for pair := range slices.Chunk(mcpHeaders(headers...), 2) {
		r.Header.Set(pair[0], pair[1])
	}
	resp, err := web.RoundTrip(r)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	var message struct {
		Result struct {
			IsError bool
			Content []struct{ Text string }
		}
	}
	text := readAll(resp.Body)
	if json.Unmarshal([]byte(text), &message) == nil && len(message.Result.Content) > 0 {
		text = map[bool]string{true: "error: "}[message.Result.IsError] + message.Result.Content[0].Text
	}
	return fmt.Sprint(resp.StatusCode, " ", text)
}

func (h keyHolder) tool(ctx context.Context, tool, arguments string, headers ...string) string {
	return postMCP(ctx, &h.n.web, "http://"+h.n.Addresses.HTTP+"/mcp", toolCall(tool, arguments), h.headers(headers...)...)
}

func (h keyHolder) wantTool(tool, arguments string, parts ...string) string {
	h.t.Helper()
	return wantParts(h.t, h.tool(h.t.Context(), tool, arguments), parts...)
}

func wantParts(t testing.TB, text string, parts ...string) string {
	t.Helper()
	if slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(text, part) }) {
		t.Errorf("%.800s\nwant %q", text, parts)
	}
	return text
}

const (
	takeNow   = `{"group":"ci","wait_seconds":0}`
	takeLater = `{"group":"ci","wait_seconds":40}`
	oneAtOnce = `,"limits":{"requests":1}`
)

// beginWait calls the tool "take", and returns once the tool waits. h's key must allow only one request at a time: beginWait
// detects the wait by the refusal of a second request.
func (h keyHolder) beginWait(ctx context.Context) <-chan string {
	answer := make(chan string, 1)
	go func() { answer <- h.tool(ctx, "take", takeLater) }()
	for held := 0; held < 3; held++ { // check several times, because "take" makes short requests before it waits
		await(h.t, "the take to count as a request", func() bool { return h.once("GET /v1/groups", "").code == codes.ResourceExhausted })
	}
	return answer
}

func TestMCPToolsAreAdmittedLikeTheirCalls(t *testing.T) {
	t.Parallel()
	root := startKeyed(t, func(c *config.Config) { c.Security.TrustedProxies = "127.0.0.1" })
	acme, other := root.team("acme"), root.team("other")
	acme.must("CreateGroup", `{"name":"review"}`, nil)
	sender := acme.create("sender", `"grant":{"allow":["publish"],"repos":["api/*"]}`)
	worker, reader := acme.create("worker", grantWork), acme.create("reader", `"grant":{"allow":["read"],"repos":["web/*"]}`)
	const task, packet = `{"repo":"api/x","content":"the task"}`, `{"repo":"api/x","sequence":1,"group":"ci"}`

	root.with("").wantTool("send", task, "401 ", `"id":7`, "requires a key")
	root.with(apikey.New()).wantTool("send", task, "401 ", "does not know this key")
	sender.in("other").wantTool("send", task, "403 ", "belongs to the namespace acme")
	root.in("missing").wantTool("send", task, "200 error: ", `there is no namespace "missing"`)
	worker.wantTool("send", task, "200 error: ", "the permission publish")
	sender.wantTool("send", `{"repo":"web/x","content":"x"}`, "200 error: ", "does not reach")
	sender.wantTool("send", task, "200 {", `"sequence":1`)

	sender.wantTool("take", takeNow, "200 error: ", "the permission work")
	worker.wantTool("take", `{"group":"review","wait_seconds":0}`, "200 error: ", "no such group that you may use")
	other.wantTool("take", takeNow, "200 {", `"taken":false`)
	var taken struct{ Handle string }
	answer := wantParts(t, worker.tool(t.Context(), "take", takeLater, "X-Forwarded-For", "192.0.2.7"), "200 {", "the task")
	testkit.NoError(t, json.Unmarshal([]byte(strings.TrimPrefix(answer, "200 ")), &taken))

	handle := `{"handle":"` + taken.Handle + `"`
	for tool, arguments := range map[string]string{"progress": handle + "}", "finish": handle + "}", "give_back": handle + `,"outcome":"rejected","reason":"x"}`} {
		reader.wantTool(tool, arguments, "200 error: ", "the permission work")
		acme.create(strings.ReplaceAll(tool, "_", "-"), `"grant":{"allow":["work"],"groups":["review"]}`).wantTool(tool, arguments, "200 error: ", "only for review")
		other.wantTool(tool, arguments, "200 error: ")
	}
	worker.wantTool("finish", handle+`,"result":"the result"}`, "200 {")
	for _, tool := range []string{"wait", "look"} {
		worker.wantTool(tool, packet, "200 error: ", "the permission read")
		reader.wantTool(tool, packet, "200 error: ", "does not reach")
	}
	acme.wantTool("wait", packet, "200 {", "the result")

	for _, want := range []auditRecord{
		{Kind: audit.KindRead, Key: "worker", Action: "pull", Address: "192.0.2.7"},
		{Kind: audit.KindRefused, Key: "worker", Action: "send", Address: "127.0.0.1"},
	} {
		await(t, fmt.Sprint("the record ", want), func() bool {
			return slices.ContainsFunc(acme.records(""), func(r auditRecord) bool {
				return r.Kind == want.Kind && r.Key == want.Key && r.Action == want.Action && r.Address == want.Address
			})
		})
	}
}

func TestMCPIgnoresAConsoleSession(t *testing.T) {
	t.Parallel()
	root := startKeyed(t)
	b := signedIn(t, root)
	cookie := b.jar.Cookies(testkit.Must(http.NewRequest(http.MethodGet, "http://"+root.n.Addresses.HTTP+"/v1/", nil)).URL)[0].String()
	testkit.Equal(t, "another route", root.n.resend("GET", "/v1/groups", "", nil, "Cookie", cookie, "Waystation-Console", "1"), 200)
	wantParts(t, root.with("").tool(t.Context(), "look", "{}", "Cookie", cookie, "Waystation-Console", "1"), "401 ", "requires a key")
}

func TestMCPWaitEndsWithItsClientItsKeyAndItsNode(t *testing.T) {
	t.Parallel()
	root := startKeyed(t)
	acme := root.team("acme")
	worker := acme.create("worker", grantWork+oneAtOnce)

	ctx, disconnect := context.WithCancel(t.Context())
	abandoned := worker.beginWait(ctx)
	worker.wantTool("take", takeNow, "200 error: ", "limit of 1 requests")
	disconnect()
	<-abandoned
	worker.want("GET /v1/groups", "", codes.OK)
	acme.must("Publish", packetFor("r"), nil)
	worker.wantTool("take", takeLater, `"taken":true`, `"attempt":1`)

	revoked := worker.beginWait(t.Context())
	acme.must("RevokeKey", `{"name":"worker"}`, nil)
	wantParts(t, <-revoked, "200 error: ", "revoked")

	drained := acme.create("second", grantWork+oneAtOnce).beginWait(t.Context())
	root.n.stop()
	wantParts(t, <-drained, "200 error: ", "shutting down")
	root.n.web.CloseIdleConnections()
}

func TestMCPOfANodeWithTLS(t *testing.T) {
	t.Parallel()
	ca, key := newAuthority(t), apikey.New()
	n := start(t, dataDir(t), secured(ca.node("n", nil)), func(c *config.Config) {
		c.Security = config.Security{TLSCert: c.PeerCert, TLSKey: c.PeerKey, AdminKeyFile: keyFile(t, key), RequireKeys: true}
	})
	web := &http.Transport{TLSClientConfig: ca.trusting(ca, "n"), DisableKeepAlives: true}
	send := func(scheme string) string {
		return postMCP(t.Context(), web, scheme+"://"+n.Addresses.HTTP+"/mcp", toolCall("send", `{"repo":"r","content":"x"}`), "Authorization", "Bearer "+key)
	}
	wantParts(t, send("http"), "401 ", "TLS")
	wantParts(t, send("https"), "200 {", `"sequence":1`)
}

func TestMCPCancellationEndsOnlyItsOwnCall(t *testing.T) {
	t.Parallel()
	acme := startKeyed(t).team("acme")
	worker := acme.create("worker", grantWork+oneAtOnce)
	const session, notification = "Mcp-Session-Id", `{"jsonrpc":"2.0","method":"notifications/cancelled","params":{"requestId":7}}`
	cancel := func(h keyHolder, headers ...string) {
		wantParts(t, postMCP(t.Context(), &h.n.web, "http://"+h.n.Addresses.HTTP+"/mcp", notification, h.headers(headers...)...), "202")
	}
	waiting := worker.beginWait(t.Context())
	cancel(worker)
	wantParts(t, <-waiting, "200 error: ")

	waiting = worker.beginWait(t.Context())
	cancel(acme)
	cancel(worker, session, "other")
	acme.must("Publish", packetFor("r"), nil)
	wantParts(t, <-waiting, `"taken":true`, `"attempt":1`)

	acme.must("Publish", packetFor("s"), nil) // end the wait of "take", in case the cancellation arrived before the call
	wantParts(t, worker.tool(t.Context(), "take", takeLater, session, "other"), "202")
	worker.wantTool("take", takeLater, `"taken":true`, `"attempt":1`)
}
