package server_test

import (
	"fmt"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/internal/server"
)

func (h keyHolder) attemptsAndPolicy(group string) string {
	h.t.Helper()
	s := h.resolve(group).GetSettings()
	return fmt.Sprint(s.GetMaxAttempts(), " ", s.GetOrderPolicy())
}

func TestNewGroupRetriesForOverAnHourAndThenBlocks(t *testing.T) {
	t.Parallel()
	h := keyHolder{t: t, n: start(t, dataDir(t))}
	h.must("CreateGroup", `{"name":"g"}`, nil)
	h.must("CreateGroup", `{"name":"stateful","settings":{"stateful":true}}`, nil)
	testkit.Equal(t, "a group", h.attemptsAndPolicy("g"), "25 block-unless-rejected")
	testkit.Equal(t, "a stateful group", h.attemptsAndPolicy("stateful"), "25 block")

	s, total := h.resolve("g").GetSettings(), time.Duration(0)
	for failed := range s.GetMaxAttempts() - 1 {
		total += min(s.GetBackoffBase().AsDuration()<<failed, s.GetBackoffMax().AsDuration())
	}
	if shortest := total * 80 / 100; shortest <= time.Hour { // the jitter takes at most a fifth
		t.Errorf("the back-offs may end after %v", shortest)
	}
}

func TestOnlyAnUpgradeBringsTheBlockingDefault(t *testing.T) {
	t.Parallel()
	dir := dataDir(t)
	startWith(t, dir, server.Hooks{FeatureLevel: feature.BlockByDefault - 1}).stop()
	h := keyHolder{t: t, n: start(t, dir)}
	h.must("CreateGroup", `{"name":"old"}`, nil)
	const policy = `{"order_policy":"block-unless-rejected"}`
	h.want("CreateGroup", `{"name":"new","settings":`+policy+`}`, codes.InvalidArgument, "upgrade --yes")
	h.want("UpdateGroup", `{"name":"old","settings":`+policy+`}`, codes.InvalidArgument, "upgrade --yes")
	h.want("CheckSettings", `{"name":"new","group":`+policy+`}`, codes.InvalidArgument, "upgrade --yes")

	h.must("UpgradeCluster", `{}`, nil)
	h.must("CreateGroup", `{"name":"new"}`, nil)
	testkit.Equal(t, "the old group", h.attemptsAndPolicy("old"), "5 skip")
	testkit.Equal(t, "the new group", h.attemptsAndPolicy("new"), "25 block-unless-rejected")
}
