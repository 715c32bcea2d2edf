package command

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/internal/nearby"
	"github.com/waystation/waystation/internal/parallel"
	"github.com/waystation/waystation/internal/protocol/clusterid"
)

// probeNamedNodes probes a comma-separated list of addresses in parallel, and returns the nodes' gRPC addresses. Once
// one node has answered, it does not wait for slow or dead nodes. Their addresses are still appended to the result,
// because a long-running command may need them later.
func probeNamedNodes(ctx context.Context, addr string) ([]string, error) {
	parts, err := SplitAddrs(addr)
	if err != nil {
		return nil, err
	}
	refusals := make([]error, len(parts))
	found, late := probeAll(ctx, parts, nearby.Grace, func(ctx context.Context, i int) (found []string) {
		found, refusals[i] = probe(ctx, parts[i])
		return found
	})
	if refusal := cmp.Or(refusals...); len(found) == 0 && refusal != nil {
		return nil, refusal
	}
	if len(found) == 0 {
		why := "is a node running there?"
		if len(reachableAddrs(ctx, parts, dialNode)) > 0 {
			why = noResponseHint
		}
		return nil, &UnreachableError{Message: fmt.Sprintf("could not reach %s%s: %s", addr, proxyHint(parts...), why)}
	}
	if slices.Contains(parts, found[0]) { // the user gave gRPC addresses; an answer from an HTTP address would already list all nodes
		found = append(found, late...)
	}
	return found, nil
}

// SplitAddrs returns each HOST:PORT in the value of --addr.
func SplitAddrs(addr string) (parts []string, _ error) {
	for part := range strings.SplitSeq(addr, ",") {
		part = strings.TrimSpace(part)
		part = strings.TrimSuffix(strings.TrimPrefix(strings.TrimPrefix(part, "http://"), "https://"), "/")
		if _, _, err := net.SplitHostPort(part); err != nil {
			return nil, Usagef("--addr %q: want HOST:PORT, such as 127.0.0.1:7400", part)
		}
		parts = append(parts, local.StripLoopbackZone(part))
	}
	return parts, nil
}

// probe returns addr if it is a gRPC address, the cluster's reachable gRPC addresses if it is a
// node's HTTP address, and nil if nothing answers. The error says that TLS or the key has failed.
func probe(ctx context.Context, addr string) ([]string, error) {
	conn, err := dialNode(ctx, "tcp", addr)
	if err != nil {
		return nil, nil //nolint:nilerr // nothing answers
	}
	defer conn.Close()
	if config := CredentialsOf(ctx).TLSFor(addr); config != nil {
		secure, err := probeTLS(ctx, conn, addr, config)
		switch {
		case secure == nil:
			return nil, err
		case secure.ConnectionState().NegotiatedProtocol == "h2":
			return []string{addr}, nil
		}
		conn = secure
	}
	behind, responded, refusal := clusterAddrsOverHTTP(ctx, conn, addr)
	switch {
	case refusal != nil || !responded:
		return nil, refusal
	case len(behind) > 0:
		if found, late := probeAll(ctx, behind, nearby.Grace, accepts(behind, dialNode)); len(found) > 0 {
			return append(found, late...), nil
		}
		return nil, nil
	}
	return []string{addr}, nil
}

// probeTLS makes a handshake in which the port says whether it speaks gRPC. It returns no connection and no
// error if nothing answers.
func probeTLS(ctx context.Context, conn net.Conn, addr string, config *tls.Config) (*tls.Conn, error) {
	config = config.Clone()
	config.ServerName, _, _ = net.SplitHostPort(addr)
	config.NextProtos = []string{"h2", "http/1.1"}
	secure := tls.Client(conn, config)
	err := secure.HandshakeContext(ctx)
	if err == nil {
		return secure, nil
	}
	if why := CredentialsOf(ctx).explainTLS(err.Error()); why != "" {
		return nil, fmt.Errorf("%s: %s (%w)", addr, why, err)
	}
	return nil, nil
}

// clusterAddrsOverHTTP requests the cluster's gRPC addresses by HTTP over a new connection. It
// finds none on a gRPC port, which answers with an HTTP/2 frame. responded is false if nothing
// answered. refusal is set if the node is still starting, or wants TLS or a key.
func clusterAddrsOverHTTP(ctx context.Context, conn net.Conn, addr string) (found []string, responded bool, refusal error) {
	if until, ok := ctx.Deadline(); ok {
		_ = conn.SetDeadline(until) // a failure shows in the next read or write
	}
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/v1/cluster", http.NoBody)
	if err != nil {
		return nil, false, nil
	}
	req.Close = true
	if value := CredentialsOf(ctx).Authorization(); value != "" {
		req.Header.Set("Authorization", value)
	}
	if err := req.Write(conn); err != nil {
		return nil, false, nil
	}
	in := bufio.NewReader(conn)
	if _, err := in.Peek(1); err != nil {
		return nil, false, nil
	}
	resp, err := http.ReadResponse(in, req)
	if err != nil {
		return nil, true, nil
	}
	defer resp.Body.Close()
	clusterOf(ctx).Heard(addr, resp.Header.Get(clusterid.Header))
	if resp.StatusCode == http.StatusServiceUnavailable {
		return nil, true, &UnreachableError{Message: "the node at " + addr + " is starting or overloaded: ask its gRPC port what it waits for, or read its log"}
	}
	var cluster struct {
		Nodes []struct {
			Addresses local.Addresses `json:"addresses"`
		} `json:"nodes"`
		Error struct{ Code, Message string } `json:"error"`
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, 4<<20)).Decode(&cluster); err != nil {
		return nil, true, nil
	}
	if cluster.Error.Code == client.CodeUnauthenticated {
		return nil, true, errors.New(Printable(cluster.Error.Message))
	}
	for _, n := range cluster.Nodes {
		found = append(found, n.Addresses.GRPC)
	}
	return found, true, nil
}

// reachableAddrs dials all addresses in parallel and returns those that accept, in their original
// order. On a busy machine even a local port can be slow, so the short timeout starts only when the
// first has accepted.
func reachableAddrs(ctx context.Context, addrs []string, dial dialFunc) []string {
	found, _ := probeAll(ctx, addrs, probeGrace, accepts(addrs, dial))
	return found
}

type dialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// accepts returns a probe that checks whether the address with a given index accepts a connection.
func accepts(addrs []string, dial dialFunc) func(context.Context, int) []string {
	return func(ctx context.Context, i int) []string {
		conn, err := dial(ctx, "tcp", addrs[i])
		if err != nil {
			return nil
		}
		_ = conn.Close() // only a probe
		return addrs[i : i+1]
	}
}

// probeAll probes the addresses in parallel and returns the results in order. It stops after the time ProbeTimeout, or one grace
// period after the first success. The second return value lists the addresses whose probes were still running.
func probeAll(ctx context.Context, addrs []string, grace time.Duration, ask func(ctx context.Context, i int) []string) (found, late []string) {
	ctx, cancel := context.WithTimeout(ctx, ProbeTimeout)
	defer cancel()
	timer := time.AfterFunc(ProbeTimeout, cancel)
	defer timer.Stop()
	startGrace, unfinished := sync.OnceFunc(func() { timer.Reset(grace) }), make([][]string, len(addrs))
	answers := parallel.Times(len(addrs), func(i int) []string {
		answer := ask(ctx, i)
		if len(answer) > 0 {
			startGrace()
		} else if ctx.Err() != nil {
			unfinished[i] = addrs[i : i+1]
		}
		return answer
	})
	return slices.Concat(answers...), slices.Concat(unfinished...)
}
