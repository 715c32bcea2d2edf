package access

import (
	"github.com/waystation/waystation/internal/protocol/apispec"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Rule says who may make a call, and how the call is treated.
type Rule struct {
	// Action names the call in refusals and in the audit.
	Action string
	// Needs lists permissions. A key must have at least one of them, unless the list is empty.
	Needs Permissions
	Traits
}

// Traits are the properties of a call.
type Traits uint16

// Traits are the properties of a call that affect its admission and audit (see CallSpec.Trait in waystation.proto). For example, a call
// with EndsItself is not canceled when its key is revoked: it watches Caller.Ended and stops by itself.
const (
	OfCluster   Traits = 1 << waystationv1.CallSpec_OF_CLUSTER
	KeyOnly     Traits = 1 << waystationv1.CallSpec_KEY_ONLY
	Changes     Traits = 1 << waystationv1.CallSpec_CHANGES
	Reads       Traits = 1 << waystationv1.CallSpec_READS
	Costly      Traits = 1 << waystationv1.CallSpec_COSTLY
	Lasts       Traits = 1 << waystationv1.CallSpec_LASTS
	EndsItself  Traits = 1 << waystationv1.CallSpec_ENDS_ITSELF
	Public      Traits = 1 << waystationv1.CallSpec_PUBLIC
	FromKEDA    Traits = 1 << waystationv1.CallSpec_FROM_KEDA
	NoNamespace Traits = 1 << waystationv1.CallSpec_NO_NAMESPACE
	InStream    Traits = 1 << waystationv1.CallSpec_IN_STREAM
)

// Is reports whether the call has one of the traits.
func (t Traits) Is(other Traits) bool { return t&other != 0 }

// manages reports whether the call is for administrators or for backups.
func (r *Rule) manages() bool { return r.Needs == Admin || r.Needs == Read && r.Is(OfCluster) }

// usesLease reports whether the call is about packets that a worker already has, such as a settlement.
func (r *Rule) usesLease() bool { return r.Needs == Work && !r.Is(Lasts) }

// Rules has the rule for each call. A call without a rule is refused.
type Rules map[string]*Rule

// NewRules returns the access rules that waystation.proto describes, keyed by the gRPC method's name. An HTTP route uses
// the rule of its gRPC method. Lower-case keys are for calls that have no gRPC method.
func NewRules() Rules {
	rules := Rules{}
	for _, call := range apispec.Calls() {
		rule := &Rule{Action: call.GetAction()}
		for _, permission := range call.GetNeeds() {
			rule.Needs |= 1 << (permission - waystationv1.CallSpec_PUBLISH) // the enum and the permission bits have the same order
		}
		for _, trait := range call.GetTraits() {
			rule.Traits |= 1 << trait
		}
		rules[call.Name] = rule
	}
	return rules
}
