package login

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"

	"github.com/waystation/waystation/internal/host"
	"github.com/waystation/waystation/internal/protocol/openid"
)

// An issuer may accept each refresh token only once. Its answer then has the only valid one, and a renewal that is interrupted
// ends the sign-in. So a process of its own renews the token, and outlives a command that gives up or is killed.

// RenewCommand is the hidden command of that process. Its argument is the login's file, and it must call ServeRenewal.
const RenewCommand = "__renew"

const (
	// answerTimeout is how long a renewal waits before it asks again. Okta's default grace period for a used token is 30 s.
	answerTimeout = 25 * time.Second
	// patience is how long a command waits for a renewal while its token is still valid.
	patience = 10 * time.Second
	// minWithdrawnAge limits the renewals if the nodes refuse new tokens too.
	minWithdrawnAge = 30 * time.Second
)

// Token returns the login's token, which it first renews if that expires soon or is the withdrawn one. It reads the file each time, so a running
// command follows a new login. It is safe for concurrent use. Set ofProcess if this program understands RenewCommand.
func (l *Login) Token(ctx context.Context, withdrawn string, ofProcess bool) (string, error) {
	now := &Login{path: l.path}
	err := now.read()
	if err == nil && withdrawn == now.Tokens.ID && !now.needsRenewal() {
		err = now.locked(ctx, func() error { return now.markWithdrawn(withdrawn) })
	}
	if err == nil && now.needsRenewal() {
		err = errors.Join(now.awaitRenewal(ctx, ofProcess), now.read())
	}
	switch refusal, refused := errors.AsType[*openid.RefusedError](err); {
	case err == nil, openid.TimeLeft(now.Tokens.ID) > 0:
		return now.Tokens.ID, nil
	case errors.Is(err, os.ErrNotExist):
		return "", errors.New("you have signed out: run `waystation login`")
	case refused && refusal.Renewable:
		return "", fmt.Errorf("your token has expired, and was not renewed (%w): try again later, or run `waystation login`", err)
	case refused:
		return "", fmt.Errorf("your sign-in has ended (%w): run `waystation login`. If each sign-in to the console ends it, ask an administrator for `issuer put --terminal-client-id`", err)
	}
	return "", fmt.Errorf("your token has expired, and its renewal at the issuer %s has failed (%w): try again later, or use a key. If the issuer's CA or address has changed, run `waystation login`", l.Option.GetIssuer(), err)
}

func (l *Login) needsRenewal() bool { return l.Tokens.ExpiresSoon() || l.Withdrawn == l.Tokens.ID }

func (l *Login) paused() bool { return l.Pause.Left() > l.Tokens.Patience() }

func (l *Login) markWithdrawn(token string) error {
	u, err := openid.Peek(token)
	if err := errors.Join(err, l.read()); err != nil || time.Since(u.IssuedAt.Time()) < minWithdrawnAge {
		return err
	}
	l.Withdrawn = token
	return l.write()
}

// awaitRenewal starts a renewal, which continues even if ctx ends.
func (l *Login) awaitRenewal(ctx context.Context, ofProcess bool) error {
	if l.paused() {
		return l.Failed.err()
	}
	if openid.TimeLeft(l.Tokens.ID) > patience {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, patience)
		defer cancel()
	}
	ended := make(chan outcome, 1)
	go func() {
		var o outcome
		if !ofProcess || o.readFromProcess(l.path) != nil { // the program's file may have been removed
			o = renew(context.WithoutCancel(ctx), l.path)
		}
		ended <- o
	}()
	select {
	case o := <-ended:
		return o.err()
	case <-ctx.Done():
		return errors.New("it has not answered yet")
	}
}

// outcome is the result of a renewal, as its process prints it. It is empty after a success.
type outcome struct {
	Refused *openid.RefusedError `json:"refused"`
	Failure string               `json:"failure"`
}

func outcomeOf(err error) (o outcome) {
	if err != nil && !errors.As(err, &o.Refused) {
		o.Failure = err.Error()
	}
	return o
}

func (o *outcome) err() error {
	switch {
	case o.Refused != nil:
		return o.Refused
	case o.Failure != "":
		return errors.New(o.Failure)
	}
	return nil
}

func (o *outcome) readFromProcess(path string) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.Command(program, RenewCommand, path) //nolint:gosec,noctx // this program, which must outlive the command
	host.Detach(cmd)
	out, err := cmd.Output()
	return errors.Join(err, json.Unmarshal(out, o))
}

// ServeRenewal renews the login in a file, and prints the outcome. It makes this process ignore the signals that ask it to stop.
func ServeRenewal(ctx context.Context, path string, out io.Writer) {
	signal.Ignore(os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	host.CloseInheritedFiles()
	_ = json.NewEncoder(out).Encode(renew(ctx, path)) // the command may have ended
}

func renew(ctx context.Context, path string) outcome {
	l := &Login{path: path}
	return outcomeOf(l.locked(ctx, func() error { return l.refresh(ctx) }))
}

func (l *Login) refresh(ctx context.Context) error {
	if err := l.read(); err != nil || !l.needsRenewal() { // another command may have renewed it meanwhile
		return err
	}
	if l.paused() {
		return l.Failed.err()
	}
	client, err := openid.NewClient(l.Option)
	if err != nil {
		return err
	}
	if err := l.write(); err != nil { // find out before the refresh token is used up
		return fmt.Errorf("a new token could not be saved: %w", err)
	}
	l.Tokens, err = client.Refresh(ctx, l.Tokens, &l.Pause, answerTimeout)
	l.Failed = outcomeOf(err)
	return errors.Join(err, l.writeOnceItFits())
}

// writeOnceItFits keeps trying, because the disk may have filled during the renewal, and only this process has the new refresh token.
func (l *Login) writeOnceItFits() error {
	for until := time.Now().Add(time.Hour); ; time.Sleep(time.Second) {
		if err := l.write(); err == nil || errors.Is(err, os.ErrNotExist) || time.Now().After(until) {
			return err
		}
	}
}
