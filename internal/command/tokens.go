package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/waystation/waystation/internal/credential"
	"github.com/waystation/waystation/internal/login"
	"github.com/waystation/waystation/internal/option"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/protocol/openid"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Logins returns the user's logins, and the form in which they store the addresses in addr.
func Logins(s Streams, addr string) (login.Store, []string, error) {
	store := login.StoreIn(s.Variable("XDG_CONFIG_HOME"))
	if addr == "" {
		return store, []string{""}, nil
	}
	addrs, err := SplitAddrs(addr)
	return store, addrs, err
}

// TokenCommand returns the command line that prints the user's tokens, or "".
func (c *Credentials) TokenCommand(s Streams) string {
	return s.Variable(c.variable(option.TokenCommandVariable))
}

// loadTokens finds the source of tokens for a command that was given no key. It uses no network.
func (c *Credentials) loadTokens(s Streams, addr string) {
	warn := func(err error) {
		if s.Err != nil {
			fmt.Fprintf(s.Err, "waystation: the token cannot be renewed, so the previous one stays in use: %v\n", err)
		}
	}
	if line := c.TokenCommand(s); line != "" {
		c.UseTokens(cachedTokens(printedTokens(c.variable(option.TokenCommandVariable), line, s.Environ)), warn)
	} else if store, addrs, err := Logins(s, addr); err == nil { // FindNodes reports a wrong address
		if l := store.Find(addrs); l != nil {
			c.LoginNamespace = l.Namespace
			c.UseTokens(func(ctx context.Context) (string, error) {
				token, err := l.Token(ctx, credential.WithdrawnToken(ctx), s.OfProcess)
				if err != nil { // so that a running command notices a new login at once
					err = credential.PacedError{Err: err}
				}
				return token, err
			}, warn)
		}
	}
}

// cachedTokens keeps each token for half of its remaining time, because a command such as curl has no cache of its own.
func cachedTokens(fetch credential.TokenFunc) credential.TokenFunc {
	var mu sync.Mutex // a command's own connection and its client both ask
	var token string
	var until time.Time
	return func(ctx context.Context) (_ string, err error) {
		mu.Lock()
		defer mu.Unlock()
		if !time.Now().Before(until) {
			if token, err = fetch(ctx); err == nil {
				until = time.Now().Add(min(openid.TimeLeft(token)/2, time.Minute))
			}
		}
		return token, err
	}
}

// printedTokens returns what a shell's command line prints. environ may be nil.
func printedTokens(variable, line string, environ func() []string) credential.TokenFunc {
	return func(ctx context.Context) (string, error) {
		shell := []string{"sh", "-c"}
		if runtime.GOOS == "windows" {
			shell = []string{"cmd", "/c"}
		}
		cmd := exec.CommandContext(ctx, shell[0], shell[1], line) //nolint:gosec // the user's own command
		if cmd.WaitDelay = time.Second; environ != nil {
			cmd.Env = environ()
		}
		out, err := cmd.Output()
		if exit, ok := errors.AsType[*exec.ExitError](err); ok {
			return "", fmt.Errorf("%s: %w: %.300q", variable, err, strings.TrimSpace(string(exit.Stderr)))
		} else if err == nil && strings.TrimSpace(string(out)) == "" {
			err = errors.New(variable + " has printed nothing: it must print one token")
		}
		return strings.TrimSpace(string(out)), err
	}
}

// checkToken lets a node refuse the token with which a command begins. From then on the command waits for a new token instead of failing.
func (c *Credentials) checkToken(ctx context.Context, token string, nodes []string) error {
	if c.Renews || !c.renewable || !apikey.IsToken(token) {
		return nil
	}
	n := NewConn(func(context.Context) ([]string, error) { return nodes, nil })
	defer n.Close()
	try := func() (codes.Code, error) {
		return n.InvokeWithCode(ctx, waystationv1.Waystation_ListNamespaces_FullMethodName, &waystationv1.ListNamespacesRequest{Limit: 1}, &waystationv1.ListNamespacesResponse{}, nil)
	}
	code, err := try()
	if c.AwaitReplacement(ctx, err) {
		code, err = try()
	}
	if code == codes.Unauthenticated {
		return err
	}
	c.Renews = true
	return nil
}

// SignInOptions asks a cluster where people can sign in. From then on, the command sends the result of token instead of a key.
func SignInOptions(ctx context.Context, cmd *Invocation, token func() string) ([]*waystationv1.SignInOption, error) {
	c, addr := CredentialsOf(ctx), AddrOrVariable(cmd.Streams, cmd.Addr)
	if err := c.Load(cmd.Streams, addr); err != nil {
		return nil, err
	}
	c.UseKey(token) // before the first connection, because a key turns TLS on
	c.renewable = false
	n := NewConn(func(ctx context.Context) ([]string, error) { return FindNodes(ctx, cmd.Streams, addr) })
	defer n.Close()
	resp, err := n.ListSignIns(ctx, &waystationv1.ListSignInsRequest{})
	if err == nil || addr == "" {
		return resp.GetOptions(), err
	}
	addrs, _ := SplitAddrs(addr) // they may be HTTP ports, which name the gRPC ports only to callers with a key
	for _, a := range addrs {
		if resp, ok := c.signInsOverHTTP(ctx, a); ok {
			return resp.GetOptions(), nil
		}
	}
	return nil, err
}

func (c *Credentials) signInsOverHTTP(ctx context.Context, addr string) (_ *waystationv1.ListSignInsResponse, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	resp, err := c.Get(ctx, addr, "/v1/sign-ins", nil, nil)
	if err != nil {
		return nil, false
	}
	defer resp.Body.Close()
	out := &waystationv1.ListSignInsResponse{}
	body, err := io.ReadAll(io.LimitReader(resp.Body, 4<<20))
	return out, err == nil && resp.StatusCode == http.StatusOK && protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(body, out) == nil
}
