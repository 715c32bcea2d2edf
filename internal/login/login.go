// Package login keeps the tokens of `waystation login` in files that only their user can read, and renews them.
//
// A login belongs to the addresses for which it was made. A command that names any other address does not use it,
// so that no token reaches another cluster.
package login

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/internal/atomicfile"
	"github.com/waystation/waystation/internal/filelock"
	"github.com/waystation/waystation/internal/protocol/openid"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Login is the content of one file.
type Login struct {
	// Addrs has one empty address for the nodes on this machine.
	Addrs  []string                   `json:"addrs"`
	Option *waystationv1.SignInOption `json:"option"`
	Tokens openid.Tokens              `json:"tokens"`
	// Namespace is set if the person had only this one at the sign-in.
	Namespace string `json:"namespace,omitempty"`
	// Withdrawn is a token that must be renewed although it has not expired.
	Withdrawn string `json:"withdrawn,omitempty"`
	// Pause and Failed are the result of the last renewal. They are in the file, so that all of the user's commands back off together.
	Pause  openid.Pause `json:"pause"`
	Failed outcome      `json:"failed"`

	path string
}

// Store is the folder with a user's logins. It is empty for a user without a home folder.
type Store string

// StoreIn returns the store in a folder for settings. If that is empty, it uses the system's folder for the user.
func StoreIn(configDir string) Store {
	if configDir == "" {
		if configDir, _ = os.UserConfigDir(); configDir == "" {
			return ""
		}
	}
	return Store(filepath.Join(configDir, "waystation", "logins"))
}

// all skips the files that cannot be read. A new login replaces them.
func (s Store) all() (list []*Login) {
	entries, _ := os.ReadDir(string(s)) // most users have no such folder
	for _, e := range entries {
		if l := (&Login{path: filepath.Join(string(s), e.Name())}); filepath.Ext(l.path) == ".json" && l.read() == nil {
			list = append(list, l)
		}
	}
	return list
}

// Find returns the login that was made for all of the addresses, or nil.
func (s Store) Find(addrs []string) *Login {
	for _, l := range s.all() {
		if !slices.ContainsFunc(addrs, func(a string) bool { return !slices.Contains(l.Addrs, a) }) {
			return l
		}
	}
	return nil
}

// Sharing returns the logins that were made for any of the addresses.
func (s Store) Sharing(addrs []string) []*Login {
	return slices.DeleteFunc(s.all(), func(l *Login) bool {
		return !slices.ContainsFunc(addrs, func(a string) bool { return slices.Contains(l.Addrs, a) })
	})
}

// Save stores a login instead of those that share an address with it, and returns its file.
func (s Store) Save(l *Login) (path string, err error) {
	if s == "" {
		return "", errors.New("there is no folder for the user's settings: set HOME or XDG_CONFIG_HOME")
	}
	l.path = filepath.Join(string(s), fmt.Sprintf("%.8x.json", sha256.Sum256([]byte(strings.Join(slices.Sorted(slices.Values(l.Addrs)), ",")))))
	if err := os.MkdirAll(string(s), 0o700); err != nil {
		return "", err
	}
	return l.path, l.locked(context.Background(), func() error {
		for _, old := range s.Sharing(l.Addrs) {
			if old.path != l.path {
				err = errors.Join(err, os.Remove(old.path))
			}
		}
		return errors.Join(err, l.write())
	})
}

func (l *Login) read() error {
	data, err := os.ReadFile(l.path)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, l)
}

func (l *Login) write() error {
	data, err := json.MarshalIndent(l, "", "  ")
	if err != nil {
		return err
	}
	return atomicfile.Write(l.path, atomicfile.Bytes(data), atomicfile.Options{Mode: 0o600})
}

// locked excludes the user's other commands, because an issuer may end a session whose refresh token is used twice.
func (l *Login) locked(ctx context.Context, change func() error) error {
	lock, err := os.OpenFile(l.path+".lock", os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer lock.Close()
	ctx, cancel := context.WithTimeout(ctx, 2*answerTimeout+3*openid.Timeout)
	defer cancel()
	if err := filelock.Await(ctx, 50*time.Millisecond, func() (bool, error) { return filelock.Try(lock) }); err != nil {
		return fmt.Errorf("wait for another command that renews the token: %w", err)
	}
	return change()
}

// Remove deletes the login's file, and then asks the issuer to revoke it. If only the second step fails, removed is true.
func (l *Login) Remove(ctx context.Context) (removed bool, err error) {
	if err := l.locked(ctx, func() error { return errors.Join(l.read(), os.Remove(l.path)) }); err != nil {
		return false, err
	}
	client, err := openid.NewClient(l.Option)
	if err != nil {
		return true, err
	}
	return true, client.Revoke(ctx, l.Tokens)
}
