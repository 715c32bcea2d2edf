package credential

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/apikey"
)

// TokenFunc returns the current token. It is called at most every tokenInterval. While it fails, the interval doubles.
type TokenFunc = func(context.Context) (string, error)

// PacedError is the failure of a TokenFunc that backs off by itself. The interval then stays the same.
type PacedError struct{ Err error }

func (e PacedError) Error() string { return e.Err.Error() }

func (e PacedError) Unwrap() error { return e.Err }

const (
	// tokenPatience is how long calls wait for a new token if there is an older one. That one may still be valid while its issuer is down.
	tokenPatience = time.Second
	tokenInterval = time.Second
	maxTokenPause = 30 * time.Second
	tokenTimeout  = 30 * time.Second
)

// tokenSource calls a TokenFunc when a call needs a token, never concurrently.
type tokenSource struct {
	fetch TokenFunc
	warn  func(error)

	mu        sync.Mutex
	token     string
	withdrawn string        // see WithdrawnToken
	err       error         // of the last fetch
	running   chan struct{} // nil, or closed when the fetch has ended
	began     time.Time     // of the last fetch
	nextFrom  time.Time
	pause     cadence.Backoff
}

// UseTokens makes the client send the tokens of a function. warn is called when the function begins to fail after it has returned a token.
func (c *Config) UseTokens(fetch TokenFunc, warn func(error)) {
	s := &tokenSource{fetch: fetch, warn: warn, pause: cadence.Backoff{Min: tokenInterval, Max: maxTokenPause}}
	c.tokens, c.Key = s, func() string {
		token, _ := s.get(context.Background()) // Current reports the error
		return token
	}
}

// UseKey makes the client send the result of a function that does not block. If it is nil, the client sends nothing.
func (c *Config) UseKey(key func() string) { c.Key, c.tokens = key, nil }

// Current returns the key or token for a call, or "" if there is none. It may block for a token.
func (c *Config) Current(ctx context.Context) (string, error) {
	switch {
	case c.tokens != nil:
		return c.tokens.get(ctx)
	case c.Key != nil:
		return c.Key(), nil
	}
	return "", nil
}

// Tokens returns the function that UseTokens has set, or nil. When it begins to fail, it calls the function that warns.
// It is not safe for concurrent use.
func (c *Config) Tokens() TokenFunc {
	s, worked := c.tokens, false
	if s == nil {
		return nil
	}
	return func(ctx context.Context) (string, error) {
		token, err := s.fetch(ctx)
		if err != nil && worked {
			s.warn(err)
		}
		worked = err == nil
		return token, err
	}
}

func (s *tokenSource) get(ctx context.Context) (string, error) {
	s.mu.Lock()
	if s.running == nil && !time.Now().Before(s.nextFrom) {
		s.running, s.began = make(chan struct{}), time.Now()
		go s.run(s.withdrawn) // it ends within tokenTimeout, and outlives the call because other calls share it
	}
	running, impatient := s.running, (<-chan time.Time)(nil)
	if running != nil && s.token != "" {
		impatient = time.After(tokenPatience - time.Since(s.began))
	}
	s.mu.Unlock()
	if running != nil {
		select {
		case <-running:
		case <-impatient:
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.token != "" {
		return s.token, nil
	}
	return "", s.err
}

func (s *tokenSource) run(withdrawn string) {
	ctx, cancel := context.WithTimeout(context.WithValue(context.Background(), withdrawnKey{}, withdrawn), tokenTimeout)
	defer cancel()
	token, err := s.fetch(ctx)
	if token = strings.TrimSpace(token); err == nil {
		err = apikey.CheckKeyOrToken(token)
	}
	s.mu.Lock()
	beginsToFail := err != nil && s.err == nil && s.token != ""
	if s.err = nil; err == nil {
		s.token = token
	} else {
		s.err = fmt.Errorf("get a token: %w", err)
	}
	if err == nil || errors.As(err, new(PacedError)) {
		s.pause.Reset()
	}
	s.nextFrom = time.Now().Add(s.pause.Next())
	close(s.running)
	s.running = nil
	s.mu.Unlock()
	if beginsToFail {
		s.warn(err)
	}
}
