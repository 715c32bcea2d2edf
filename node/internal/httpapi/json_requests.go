package httpapi

import (
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/apijson"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/api"
)

var outcomeNames = []string{unspecified, "done", "retry", "dead", "release"}

// unspecified is the name of an enum's value 0, if that value has no meaning.
const unspecified = "unspecified"

// packets reads {"packets":[…]}. faults has the errors of single packets, by index.
func (r *jsonReader) packets(l *wire.Limits) (packets []wire.PacketFields, faults map[int]*refuse.Refusal) {
	faults = map[int]*refuse.Refusal{}
	r.object(func(key string) {
		if key != "packets" {
			r.failUnknownField()
			return
		}
		r.array(l.FramePackets, func() {
			n := len(packets)
			packets = append(packets, wire.PacketFields{})
			if fault := r.independentElement(func() { r.packet(&packets[n], l) }); fault != nil {
				faults[n] = fault
			}
		})
	})
	return packets, faults
}

func (r *jsonReader) pull(req *waystationv1.PullRequest) {
	r.object(func(key string) {
		switch key {
		case "max":
			req.Max = r.uint32()
		case "wait_ms":
			req.WaitMs = r.uint32()
		case "lease_ms":
			req.LeaseMs = r.uint32()
		case "worker":
			req.Worker = r.text()
		case "variant":
			req.Variant = r.text()
		case "existing_group":
			r.bool() // it has no effect, because no pull creates a group
		default:
			r.failUnknownField()
		}
	})
}

// settle reads {"settlements":[…]}. It adds the errors of single settlements to faults, by index.
func (r *jsonReader) settle(req *waystationv1.SettleRequest, faults map[int]*refuse.Refusal, l *wire.Limits) {
	r.object(func(key string) {
		if key != "settlements" {
			r.failUnknownField()
			return
		}
		r.array(api.MaxListLen, func() {
			s := &waystationv1.Settlement{}
			if fault := r.independentElement(func() { r.settlement(s, l) }); fault != nil {
				faults[len(req.Settlements)] = fault
			}
			req.Settlements = append(req.Settlements, s)
		})
	})
}

func (r *jsonReader) settlement(s *waystationv1.Settlement, l *wire.Limits) {
	result, state := bytesField{textKey: "result_text"}, bytesField{textKey: "state_text"}
	r.object(func(key string) {
		switch key {
		case "repo_id":
			s.RepoId = r.text()
		case "sequence":
			s.Sequence = r.uint64()
		case "lease_token":
			s.LeaseToken = r.uint64()
		case "outcome":
			s.Outcome = waystationv1.Outcome(r.enum(outcomeNames...))
		case "error":
			s.Error = r.text()
		case "result", "result_text":
			r.bytesField(&result, key, &s.Result)
		case "retry_after_ms":
			s.RetryAfterMs = r.uint32()
		case "uncharged":
			s.Uncharged = r.bool()
		case "cost":
			if !r.null() {
				s.Cost = new(r.uint32())
			}
		case "started":
			if !r.null() {
				s.Started = new(r.bool())
			}
		case "hold_group":
			s.HoldGroup = r.bool()
		case "hold_tenant":
			s.HoldTenant = r.bool()
		case "paid":
			s.Paid = r.bool()
		case "count":
			s.Count = r.uint32()
		case "state", "state_text":
			if r.bytesField(&state, key, &s.State); state.seenKey != "" && s.State == nil {
				s.State = []byte{}
			}
		case "cancel_timers":
			r.array(wire.MaxNextPackets, func() { s.CancelTimers = append(s.CancelTimers, r.text()) })
		case "with_following":
			s.WithFollowing = r.bool()
		case "next":
			r.array(wire.MaxNextPackets, func() {
				p := &waystationv1.CodePacket{}
				r.packetMessage(p, l)
				s.Next = append(s.Next, p)
			})
		default:
			r.failUnknownField()
		}
	})
}

func (r *jsonReader) renew(req *waystationv1.RenewRequest) {
	r.object(func(key string) {
		if key != "leases" {
			r.failUnknownField()
			return
		}
		r.array(api.MaxListLen, func() {
			l := &waystationv1.LeaseRef{}
			r.object(func(key string) {
				switch key {
				case "repo_id":
					l.RepoId = r.text()
				case "lease_token":
					l.LeaseToken = r.uint64()
				case "lease_ms":
					if !r.null() {
						l.LeaseMs = new(r.uint32())
					}
				case "sequence":
					l.Sequence = r.uint64()
				default:
					r.failUnknownField()
				}
			})
			req.Leases = append(req.Leases, l)
		})
	})
}

// deadLetterSelection reads a redrive or discard request. An empty filter, such as a script's unset variable,
// must not widen the request to all dead letters, or from one packet or repository to many. Typed
// clients write 0 and "" for unset fields, so those values are accepted next to another filter. Only a discard has the field `all`.
func (r *jsonReader) deadLetterSelection(req *waystationv1.RedriveDeadLettersRequest, all *bool) {
	empty := ""
	r.object(func(key string) {
		if key == "all" && all != nil {
			*all = r.bool()
			return
		}
		switch key {
		case "repo_id":
			if req.RepoId = r.text(); req.RepoId == "" {
				r.fail("is empty: name a repository, or leave the field out to select the whole group")
			}
			return
		case "sequence":
			if r.peek() == 'n' {
				r.fail("is null: give the packet's number, or leave the field out to select only by the other fields")
			}
			req.Sequence = r.uint64()
		case "reason":
			req.Reason = r.text()
		case "error_group":
			req.ErrorGroup = r.condition()
		case "error_text":
			req.ErrorText = r.condition()
		case "letters":
			r.array(api.MaxNamedLetters, func() { req.Letters = append(req.Letters, r.deadLetterRef()) })
			if len(req.Letters) == 0 {
				r.fail("is empty: name a dead letter, or leave the field out to select only by the other fields")
			}
		case "limit":
			req.Limit = r.uint32()
			return
		case "cursor":
			req.Cursor = r.text()
			return
		case "since":
			req.Since = r.timestamp()
		case "until":
			req.Until = r.timestamp()
		case "rate":
			req.Rate = uint32(r.count(32, apijson.ParseWholePerSecond))
			return
		default:
			r.failUnknownField()
		}
		empty = key
	})
	if r.err == nil && empty != "" && apijson.SelectsAll(req) {
		r.failAt(empty, "has no value: give one, or leave the field out to select the whole group")
	}
}

func (r *jsonReader) condition() string {
	text := r.text()
	if text == "" {
		r.fail("is empty: give a value, or leave the field out to select only by the other fields")
	}
	return text
}

func (r *jsonReader) deadLetterRef() *waystationv1.DeadLetterRef {
	x := &waystationv1.DeadLetterRef{}
	r.object(func(key string) {
		switch key {
		case "repo_id":
			x.RepoId = r.text()
		case "sequence":
			x.Sequence = r.uint64()
		default:
			r.failUnknownField()
		}
	})
	return x
}
