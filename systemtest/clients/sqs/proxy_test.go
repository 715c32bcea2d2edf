//go:build unix

package sqs_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/systemtest/production"
)

// proxyPatience is less than the minute for which nginx waits by default.
const proxyPatience = 50 * time.Second

// TestManualHasNoUntestedRecipe needs no nginx, so it runs with the quick tests.
func TestManualHasNoUntestedRecipe(t *testing.T) { recipes(t) }

// TestRecipesThroughFaults freezes and kills each node in turn. New requests through each recipe must reach the other nodes.
func TestRecipesThroughFaults(t *testing.T) {
	if !*enabled {
		t.Skip("run `make sqs-clients`")
	}
	programs := install(t)
	c, _ := startCluster(t)
	at := map[string]string{}
	for _, recipe := range recipeNames {
		if recipe != "upstreams" {
			at[recipe] = startNginx(t, c, recipe)
		}
	}
	k := newKeys(t, c, "https://"+at["sqs"])
	k.admin = append(k.admin, "AWS_MAX_ATTEMPTS=1") // the SDK's retries would hide the proxy's errors
	tr := newTrial(t, programs, k)
	url, idle := tr.createQueue("jobs", visibility), tr.createQueue("idle", visibility)
	web := newWebUser(t, c.Team)
	requests := map[string]func() error{
		"api":      func() error { return web.want(tr.ctx, "POST", at["api"]+"/v1/repos/a%2Fb/packets", `{"text":"a"}`) },
		"webhooks": func() error { return web.want(tr.ctx, "POST", at["webhooks"]+"/v1/repos/hooks/webhook", `{}`) },
		"console":  func() error { return web.want(tr.ctx, "GET", at["console"]+"/waystation/", "") },
		"mcp": func() error {
			return web.want(tr.ctx, "POST", at["mcp"]+"/waystation/mcp", `{"jsonrpc":"2.0","id":1,"method":"tools/list"}`)
		},
		"grpc": tr.startRoundTrips(c.Team, at["grpc"]),
		"sqs": func() error {
			for {
				a, err := tr.admin.call("SendMessage", object{"QueueUrl": url, "MessageBody": "a"})
				if err != nil || a.Error == "" {
					return err
				} else if a.Status != http.StatusServiceUnavailable {
					return errors.New(a.Error)
				}
			}
		},
	}
	testkit.Equal(t, "recipes with a request", len(requests), len(at))
	tr.useAll("before the faults", requests)

	testkit.NoError(t, web.want(tr.ctx, "GET", at["api"]+"/readyz", ""))

	pollsOfSDK, pollsOfKombu := web.startPolls(tr.ctx, at["sqs"], idle, "Amz-Sdk-Request", "attempt=1"), web.startPolls(tr.ctx, at["sqs"], idle)
	tr.useAll("beside long polls", requests) // by now each node has its polls
	for i, n := range nodesOf(t, c) {
		thaw := web.silence(t, n, c.Node(n.Name).Pause)
		tr.useAll("while "+n.Name+" is frozen", requests)
		if i == 0 {
			testkit.Equal(t, "answers to an SDK's long polls", pollsOfSDK(), []int{http.StatusOK, http.StatusOK, http.StatusGatewayTimeout})
			testkit.Equal(t, "answers to kombu's long polls", pollsOfKombu(), []int{http.StatusOK, http.StatusOK, http.StatusOK})
		}
		thaw()
	}
	for _, n := range nodesOf(t, c) {
		end := web.silence(t, n, c.Node(n.Name).KillAndRestart)
		tr.useAll("while "+n.Name+" is dead", requests)
		end()
		testkit.NoError(t, c.RestartKilled(tr.ctx))
	}
}

// silence starts a fault, and waits until its node no longer answers. The returned function ends the fault.
func (u webUser) silence(t *testing.T, n client.NodeInfo, fault func(context.Context, time.Duration) error) (end func()) {
	faulty, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { fault(faulty, time.Hour) })
	testkit.Until(t, patience, handlerTime, n.Name+" to fall silent", func() bool {
		ctx, cancel := context.WithTimeout(faulty, time.Second)
		defer cancel()
		status, _ := u.send(ctx, "GET", n.HTTP+"/healthz", "")
		return status == 0
	})
	return func() { cancel(); running.Wait() }
}

func nodesOf(t *testing.T, c *production.Cluster) []client.NodeInfo {
	root := testkit.Must(c.Root.Dial(t.Context()))
	defer root.Close()
	return testkit.Must(root.Cluster(t.Context())).Nodes
}

// useAll makes so many requests of each kind that every node has its turn.
func (tr *trial) useAll(when string, requests map[string]func() error) {
	tr.t.Helper()
	for name, request := range requests {
		began := time.Now()
		stuck := time.AfterFunc(proxyPatience, func() { tr.fail(fmt.Errorf("%s is stuck %s", name, when)) })
		for range 2 * production.Nodes {
			if err := errors.Join(request(), context.Cause(tr.ctx)); err != nil {
				tr.t.Fatalf("%s %s: %v", name, when, err)
			}
		}
		stuck.Stop()
		tr.t.Logf("%s %s: %.1f s", name, when, time.Since(began).Seconds())
	}
}

// startRoundTrips starts a Go client that reaches only the proxy. The returned function sends a packet, and waits until the client's
// worker has it. The client keeps its streams through all faults.
func (tr *trial) startRoundTrips(u production.User, proxy string) func() error {
	testkit.Must(u.Run(tr.ctx, "group", "create", "trips", "--repos", "trip/*"))
	u.GRPC = proxy
	c := testkit.Must(u.Dial(tr.ctx, client.WithDialer(func(ctx context.Context, target string) (net.Conn, error) {
		if target != proxy {
			return nil, errors.New("only the proxy can be reached")
		}
		return new(net.Dialer).DialContext(ctx, "tcp", target)
	})))
	var handled sync.Map
	tr.working.Go(func() {
		defer c.Close()
		tr.fail(c.Work(tr.ctx, "trips", func(_ context.Context, d *client.Delivery) error {
			handled.Store(d.RepoID, true)
			return nil
		}, client.WithDrainTimeout(time.Second)))
	})
	trips := 0
	return func() error {
		trips++
		repo := fmt.Sprint("trip/", trips)
		_, err := c.Publish(tr.ctx, &client.Packet{RepoID: repo, Content: []byte("a")})
		for _, ok := handled.Load(repo); !ok && err == nil; _, ok = handled.Load(repo) {
			err = cadence.Wait(tr.ctx, handlerTime)
		}
		return err
	}
}

// webUser sends requests over HTTPS with an access key.
type webUser struct {
	*http.Client
	key string
}

func newWebUser(t *testing.T, u production.User) webUser {
	transport := &http.Transport{TLSClientConfig: testkit.Must(client.LoadTLS(u.CA, "", "")), DisableKeepAlives: true}
	t.Cleanup(transport.CloseIdleConnections)
	return webUser{&http.Client{Transport: transport, Timeout: proxyPatience}, u.Key}
}

// send returns the status 0 if there is no response.
func (u webUser) send(ctx context.Context, method, url, body string, headers ...string) (status int, text string) {
	request := testkit.Must(http.NewRequestWithContext(ctx, method, "https://"+url, strings.NewReader(body)))
	request.Header = http.Header{"Authorization": {"Bearer " + u.key}, "Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"}}
	for pair := range slices.Chunk(headers, 2) {
		request.Header.Set(pair[0], pair[1])
	}
	response, err := u.Do(request)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	answer, _ := io.ReadAll(response.Body)
	return response.StatusCode, string(answer)
}

// want returns an error unless a request succeeds. It repeats the request after a node's own error in an election, but not after the proxy's.
func (u webUser) want(ctx context.Context, method, url, body string) error {
	for {
		status, text := u.send(ctx, method, url, body)
		if status/100 == 2 {
			return nil
		}
		if status/100 != 5 || strings.Contains(text, "nginx") || !cadence.Sleep(ctx, pace) {
			return fmt.Errorf("%d %s", status, text)
		}
	}
}

// startPolls sends as many long polls as there are nodes. The returned function waits for their statuses, and sorts them.
func (u webUser) startPolls(ctx context.Context, proxy, queue string, headers ...string) func() []int {
	statuses := make([]int, production.Nodes)
	headers = append(headers, "X-Amz-Target", "AmazonSQS.ReceiveMessage")
	var polls sync.WaitGroup
	for i := range statuses {
		sending, sent := context.WithCancel(ctx)
		polls.Go(func() {
			defer sent()
			traced := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteRequest: func(httptrace.WroteRequestInfo) { sent() }})
			statuses[i], _ = u.send(traced, "POST", proxy, fmt.Sprintf(`{"QueueUrl":%q,"WaitTimeSeconds":20}`, queue), headers...)
		})
		<-sending.Done()
	}
	return func() []int {
		polls.Wait()
		return slices.Sorted(slices.Values(statuses))
	}
}
