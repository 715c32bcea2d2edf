// Package order decides, for one repository, which packet a producer sends next and under which position. It also
// decides what an answer or a lost connection means for the packets. It has no goroutine, clock or IO. Start with
// lane.go.
//
// A Lane is the send queue of one repository. A try is one transmission of a packet. A round is a series of tries that
// ends when the lane has resolved a failure.
//
// # States of a Lane
//
//	flowing    packets are sent as they are pushed, up to the in-flight limit
//	resolving  a try was not accepted: nothing is sent until every try in flight
//	           is answered or lost
//	waiting    Step asked the caller to wait (StepWait) or to get an epoch
//	           (StepEpoch); Resume or SetEpoch ends the state
//	probing    only packets with an unknown outcome are sent, to learn it
//	stopped    Stop was called
//
// # Inputs and outputs
//
// Push adds a packet. Peek and Take return the next packet to send. For each Take, the caller must report exactly one
// result by calling Answer or Lost. One call of Lost covers all tries in flight. After each input, the caller calls
// Step and performs the returned action. It repeats this until Step returns StepNone. Ended returns the packets that
// ended without a final answer.
//
// # Why a lane stops and resolves
//
// The server accepts a producer's numbers only in order (see "Order and deduplication" in
// docs/internals/replication.md). So after one refusal, the server refuses all later tries. If the lane resent before
// all answers had arrived, two tries of one packet would be in flight. An answer could then belong to either try.
// Waiting costs at most one round trip, and the lane needs a back-off after a failure anyway.
//
// # Positions
//
// A packet gets its number when it is first sent, so a packet that is withdrawn earlier leaves no gap. A number is
// never reused for another packet. If a numbered packet ends without being accepted, no later number can be accepted
// either. The remaining packets are then renumbered from 1 under the next epoch (a generation of packet numbers).
// Before that, each remaining packet with an unknown outcome is resent under its old number (probing), because it may
// have been accepted under that number.
package order
