package gossip

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/plaintext"
)

const (
	maxKeyFileBytes = 64 << 10
	maxKeys         = 16
)

// LoadKeys reads a key file. Each line is one base64 key of 16, 24 or 32 bytes; empty lines and
// lines that begin with # are ignored. The first key encrypts, and all keys decrypt. The file must
// have at least one key and no duplicates.
func LoadKeys(path string) ([][]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("read gossip keys: %w", err)
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxKeyFileBytes+1))
	if err != nil {
		return nil, fmt.Errorf("read gossip keys: %w", err)
	}
	if len(data) > maxKeyFileBytes {
		return nil, fmt.Errorf("read gossip keys: %s is larger than %d bytes", path, maxKeyFileBytes)
	}
	keys, err := parseKeys(data)
	if err != nil {
		return nil, fmt.Errorf("read gossip keys: %s: %w", path, err)
	}
	return keys, nil
}

func parseKeys(data []byte) ([][]byte, error) {
	var keys [][]byte
	for n, line := range plaintext.Lines(data) {
		key, err := base64.StdEncoding.DecodeString(line)
		if err != nil {
			return nil, fmt.Errorf("line %d is not base64", n) // do not quote the line: it is a secret
		}
		if memberlist.ValidateKey(key) != nil {
			return nil, fmt.Errorf("line %d: a key of %d bytes, want 16, 24 or 32", n, len(key))
		}
		if containsKey(keys, key) {
			return nil, fmt.Errorf("line %d repeats a key", n)
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 {
		return nil, errors.New("the file has no key")
	}
	if len(keys) > maxKeys {
		return nil, fmt.Errorf("%d keys, %d at most", len(keys), maxKeys)
	}
	return keys, nil
}

func containsKey(keys [][]byte, key []byte) bool {
	return slices.ContainsFunc(keys, func(k []byte) bool { return bytes.Equal(k, key) })
}

// ReloadKeys reads the key file again and installs its keys. A key that is in both the old and the
// new file keeps decrypting during the reload. On an error the old keys stay in use.
//
// To rotate keys without losing a message, change and reload the file on every node three times:
// add the new key below the old one, move the new key to the top, remove the old key.
func (g *Gossip) ReloadKeys() error {
	if g.keyring == nil {
		return errors.New("reload gossip keys: this node was started without a key file; start it again with one")
	}
	keys, err := LoadKeys(g.config.KeyFile)
	if err != nil {
		return err
	}
	g.keyringMu.Lock()
	defer g.keyringMu.Unlock()
	before := g.keyring.GetKeys()
	if !slices.ContainsFunc(keys, func(k []byte) bool { return containsKey(before, k) }) {
		// This node could no longer talk to any node that has the old keys.
		return fmt.Errorf("reload gossip keys: %s has none of the keys that are in use: keep the old one in it until every node has the new one", g.config.KeyFile)
	}
	if !containsKey(before, keys[0]) {
		g.log.Warn("the first gossip key is new here: nodes that don't have it yet can't read this one",
			"file", g.config.KeyFile)
	}
	if err := setKeys(g.keyring, keys); err != nil {
		return fmt.Errorf("reload gossip keys: %w", err)
	}
	g.metrics.keyLoads.Inc()
	g.log.Info("gossip keys reloaded", "keys", len(keys), "before", len(before))
	return nil
}

// defaultKeyPollInterval is how often the key file is checked for changes.
const defaultKeyPollInterval = 2 * time.Second

// keyReloadLoop reloads the key file whenever it changes, until Stop. Polling makes rotation work
// on systems without signals, and when an orchestrator replaces a mounted secret. Each distinct
// error is logged once.
func (g *Gossip) keyReloadLoop() {
	every, lastFailure := cmp.Or(g.config.keyPollOverride, defaultKeyPollInterval), ""
	for cadence.Sleep(g.ctx, every) {
		keys, err := LoadKeys(g.config.KeyFile)
		if err == nil && !g.keyringEquals(keys) {
			err = g.ReloadKeys() // reads the file again, which may now be half written
		}
		switch {
		case err == nil:
			lastFailure = ""
		case err.Error() != lastFailure:
			lastFailure = err.Error()
			g.metrics.keyErrors.Inc()
			g.log.Error("cannot reload the gossip keys, the old ones stay in use: fix the key file", "err", err)
		}
	}
}

// keyringEquals reports whether the keyring has exactly these keys, with keys[0] as the encryption
// key.
func (g *Gossip) keyringEquals(keys [][]byte) bool {
	now := g.keyring.GetKeys()
	return len(now) == len(keys) && bytes.Equal(now[0], keys[0]) && containsAll(now, keys)
}

func containsAll(keys, wanted [][]byte) bool {
	return !slices.ContainsFunc(wanted, func(k []byte) bool { return !containsKey(keys, k) })
}

// setKeys adds the new keys, selects the encryption key and removes the old keys, in this order.
//
// memberlist's RemoveKey shifts the later keys within a slice that readers iterate over
// concurrently. Removing the last key shifts nothing. So setKeys removes keys from the end until no
// old key is left, and then adds the wanted ones again.
func setKeys(ring *memberlist.Keyring, keys [][]byte) error {
	for _, k := range keys {
		if err := ring.AddKey(k); err != nil {
			return err
		}
	}
	if err := ring.UseKey(keys[0]); err != nil {
		return err
	}
	for now := ring.GetKeys(); !containsAll(keys, now); now = ring.GetKeys() {
		if err := ring.RemoveKey(now[len(now)-1]); err != nil {
			return err
		}
	}
	for _, k := range keys {
		if err := ring.AddKey(k); err != nil {
			return err
		}
	}
	return nil
}
