package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
)

// startWaystation starts a node with its default settings, and creates the group.
func (c *contest) startWaystation(ctx context.Context, j *job) (finish func(int) error, err error) {
	s, err := newServer(4)
	if err != nil {
		return nil, err
	}
	j.Address = s.addresses[0]
	groups, settings := "http://"+j.Address+"/v1/groups", ""
	if j.Worker == "" {
		settings = `, "stateful": true`
	} else if j.Cumulative {
		settings = fmt.Sprintf(`, "max_batch": %d`, j.AckEvery) // the default would limit a batch to 32 packets
	}
	group := fmt.Sprintf(`{"name": %q%s}`, j.Queue, settings)
	err = s.start(nil, c.waystation, "--data-dir", filepath.Join(s.dir, "data"), "--join", "none",
		"--http", j.Address, "--listen", s.addresses[1], "--gossip", s.addresses[2], "--peer", s.addresses[3])
	if err == nil {
		err = s.await(ctx, func() error { return call(ctx, http.MethodPost, groups, group, &struct{}{}) })
	}
	if err != nil {
		return nil, errors.Join(err, s.stop())
	}
	return func(int) error { return errors.Join(checkSettled(ctx, groups), s.stop()) }, nil
}

// checkSettled returns an error unless the only group has settled all its packets as done.
func checkSettled(ctx context.Context, groups string) error {
	var list struct {
		Groups []struct {
			Counts struct {
				Waiting  string `json:"waiting"`
				InFlight string `json:"in_flight"`
				Dead     string `json:"dead"`
			}
		}
	}
	if err := call(ctx, http.MethodGet, groups+"?counts=true", "", &list); err != nil {
		return err
	}
	if got := fmt.Sprint(list.Groups); got != "[{{0 0 0}}]" {
		return fmt.Errorf("packets are left in the group: %+v", list.Groups)
	}
	return nil
}

func call(ctx context.Context, method, url, body string, answer any) error {
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s %s: %s", method, url, text)
	}
	return errors.Join(err, json.Unmarshal(text, answer))
}
