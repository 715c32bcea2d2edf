package actors

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestFullNamespaceIsARetriableRefusalThatNamesTheLimit(t *testing.T) {
	withRelay(t, nil, func(t *testing.T, h *relayHarness) {
		h.setNamespace(testNamespace, repository.Limits{DiskBytes: 1})
		raw := actorstest.Packet(wire.PacketFields{RepoID: "r"})
		testkit.Equal(t, "the first packet", h.publishIn(testNamespace, raw).Seq, 1)
		r := h.publishIn(testNamespace, raw).Refusal
		testkit.Equal(t, "refusal", []any{r.Code, r.Reason, r.RetryAfter, strings.Contains(r.Message, "--disk-bytes 1.")},
			[]any{refuse.CodeResourceExhausted, refuse.ReasonNamespaceDisk, time.Second, true})
	})
}

func TestRetriesAtTheDiskLimitAreNotWrittenToTheLog(t *testing.T) {
	withRelay(t, nil, func(t *testing.T, h *relayHarness) {
		h.setNamespace(testNamespace, repository.Limits{DiskBytes: 1000})
		publish := func(id string, size int, fromWorker bool) PublishResult {
			raw := testkit.Must(proto.Marshal(&waystationv1.CodePacket{RepoId: "r", PacketId: id, Content: make([]byte, size), FromWorker: fromWorker}))
			return h.publishIn(testNamespace, raw)
		}
		publish("stored", 600, false)
		first, written := publish("large", 600, false).Refusal, h.proposer.Proposals()
		testkit.Equal(t, "retry, entries", []any{publish("large", 600, false).Refusal.Message, h.proposer.Proposals()}, []any{first.Message, written})
		testkit.Equal(t, "a resend, a small packet, a worker's packet",
			[]any{publish("stored", 600, false).Seq, publish("small", 1, false).Seq, publish("next", 600, true).Seq}, []any{repository.Seq(1), repository.Seq(2), repository.Seq(3)})
	})
}

func TestDelayIsCheckedAgainstTheNamespacesCurrentRetention(t *testing.T) {
	withRelay(t, nil, func(t *testing.T, h *relayHarness) {
		h.setNamespace(testNamespace, repository.Limits{RetentionMs: 60_000})
		raw := actorstest.Packet(wire.PacketFields{RepoID: "r", DeliverAfter: time.Hour})
		refused := func() []bool {
			return []bool{h.publishIn(namespace.Default, raw).Refusal != nil, h.publishIn(testNamespace, raw).Refusal != nil}
		}
		testkit.Equal(t, "refused", refused(), []bool{false, true})
		for _, p := range h.relay.Partitions() {
			h.command(p, func(e *repository.EntryBuilder) {
				e.AddSetNamespace(&repository.NamespaceConfig{ID: testNamespace, Version: 2})
				e.AddSetNamespace(&repository.NamespaceConfig{ID: namespace.Default, Version: 2, Limits: repository.Limits{RetentionMs: 60_000}})
			})
		}
		testkit.Equal(t, "refused after the change", refused(), []bool{true, false})
	})
}
