package client

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
)

func TestNextPacketsAreSentOnlyWithDoneAndTheCostAlways(t *testing.T) {
	for name, opts := range map[string][]WorkOption{"plain": nil, "timeout": {WithPacketTimeout(time.Minute)}} {
		t.Run(name, func(t *testing.T) {
			withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
				w := s.worker(opts...)
				for repo, want := range map[string]string{
					"done":   `outcome:DONE cost:9 next{kind:"summary" content_crc32c:0} next{packet_id:"id" content_crc32c:0}`,
					"failed": `outcome:RETRY error:"e" cost:9`,
				} {
					w.send(grantOf(repo, 1))
					h := w.starts(repo)
					h.SetCost(9)
					testkit.NoError(t, h.Then(Packet{Kind: "summary"}))
					testkit.NoError(t, h.Then(Packet{RepoID: repo, PacketID: "id"}))
					h.finish(map[string]error{"failed": errors.New("e")}[repo])
					w.says(fmt.Sprintf(`settlements{repo_id:%q sequence:1 lease_token:7 %s}`, repo, want))
				}
			})
		})
	}
}

func TestNextPacketsThatCannotBePublishedFailThePacket(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		w := s.worker()
		finish := func(repo string) {
			h := w.starts(repo)
			testkit.NoError(t, h.Then(Packet{}))
			h.finish(nil)
		}
		w.send(grantOf("r", 1))
		finish("r")
		w.received()
		w.send(answerOf("r", 1, `error{code:"PERMISSION_DENIED" message:"m"}`))
		elapse(minScanInterval)
		w.says(`settlements{repo_id:"r" sequence:1 lease_token:7 outcome:RETRY error:"publish next packets: PERMISSION_DENIED: m"}`)

		w.send(`deliveries{packet{repo_id:"deep" depth:16} sequence:1 lease_token:7 lease_ms:60000 max_depth:16}`, grantOf("deep", 2))
		finish("deep")
		w.says(`settlements{repo_id:"deep" sequence:1 lease_token:7 outcome:DEAD
			error:"a packet of depth 16 cannot have next packets: check that the chain does not feed itself, or raise the limit with ` + "`group set --max-depth`" + `"}`)
		w.started.expect(t, "after the dead letter")
	})
}

func TestFallbackDropsTheHandlersNextPackets(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		var next recorder[int]
		w := s.worker(WithFallback(func(_ context.Context, d *Delivery) error { next.add(len(d.next)); return nil }))
		w.send(grantOf("r", 1))
		h := w.starts("r")
		testkit.NoError(t, h.Then(Packet{}))
		h.finish(errors.New("e"))
		next.expect(t, "next packets in the fallback", 0)
	})
}

func TestThenRefusesWhatTheRelayWould(t *testing.T) {
	for want, packets := range map[string][]Packet{
		"set either TimerIn or TimerAt":    {{}, {Timer: "t"}},
		"is not allowed for a next packet": {{Unordered: true}},
		"time_to_live: is negative":        {{TimeToLive: -1}},
		"timer_at: is before 1971":         {{TimerAt: time.UnixMilli(1_900_000_000)}},
		"1001 packets":                     make([]Packet, 1001),
		"store large content elsewhere":    {{Content: make([]byte, 4<<20)}},
	} {
		d := &Delivery{RepoID: "r"}
		mentions(t, fmt.Sprint(d.Then(packets...)), want)
		testkit.Equal(t, "packets added", len(d.next), 0)
	}
}

func TestThenNeedsAnUpgradedCluster(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		w := s.worker()
		w.send(grantOf("r", 1))
		h := w.starts("r")
		s.forgetLevel()
		out := background(func() []any { return testkit.Values(h.Then(Packet{})) })
		s.next("a:1", 0).send(`cluster_id:"c" feature_level:18`)
		err := lastError(out)
		mentions(t, fmt.Sprint(err), "`waystation upgrade --yes`")
		testkit.Equal(t, "uncharged", isUncharged(err), true)
	})
}
