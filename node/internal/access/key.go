package access

import (
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/namespace"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// The plain names of meta's access records.
const (
	keyPrefix  = "key "
	rulePrefix = "rule "
	// LimitsRecord has a namespace's limits, as a waystation.v1.Limits.
	LimitsRecord = meta.LimitsAccessName
	// RequireKeysRecord exists while the cluster requires keys. Its data is one byte, 1.
	RequireKeysRecord = meta.RequireKeysAccessName
)

// AdminKeyName is the name of the cluster's key that comes from --admin-key-file.
const AdminKeyName = "admin-key-file"

// KeyID identifies a key between nodes. It is the id of the key's record, or one of the constants.
type KeyID = uint64

const (
	// NoKey stands for a client without a key.
	NoKey KeyID = 0
	// NodeKey stands for a node's own call, and for the key of its --admin-key-file until meta has that.
	NodeKey KeyID = 1
	// ofRule is added to the id of a rule, for a call with a token.
	ofRule KeyID = 1 << 63
)

// Key is a decoded key or rule, or stands for the rules that accept a token. It is immutable.
type Key struct {
	ID   KeyID
	Name string
	// Namespace is zero for a key of the whole cluster.
	Namespace namespace.Ref
	Cluster   bool
	Stored    *peerv1.StoredKey
	Record    *meta.AccessRecord // nil for NodeKey and for a token

	allow                           Permissions
	publishes, reads, works, groups repository.Filter // all use Repos
	use                             *keyUse
	ofToken                         bool
	lives                           []*lifetime // of a token's rules
}

// RecordName returns the stored name of the record of a namespace's key, or of a key of the cluster.
func RecordName(ns namespace.ID, cluster bool, name string) string {
	return recordName(ns, cluster, keyPrefix+name)
}

// RuleRecordName is RecordName for a rule.
func RuleRecordName(ns namespace.ID, cluster bool, name string) string {
	return recordName(ns, cluster, rulePrefix+name)
}

func recordName(ns namespace.ID, cluster bool, plain string) string {
	if cluster {
		return meta.ClusterAccessPrefix + plain
	}
	return ns.Qualify(plain)
}

// DecodeKey returns the key in an access record, or nil if the record is of another kind. nsName is the
// name of the record's namespace.
func DecodeKey(r *meta.AccessRecord, nsName string) (*Key, error) {
	return decode(keyPrefix, r, nsName)
}

// DecodeRule is DecodeKey for a rule. As a caller's key, the result allows everything in its namespace. It serves only for
// forwarded calls, whose entry node has checked the permissions: those depend on the token, which stays on that node.
func DecodeRule(r *meta.AccessRecord, nsName string) (*Key, error) {
	k, err := decode(rulePrefix, r, nsName)
	if k != nil {
		k.ofToken, k.allow = true, allPermissions
		k.publishes.Repos, k.reads.Repos, k.works.Repos, k.groups.Repos = nil, nil, nil, nil
	}
	return k, err
}

func decode(prefix string, r *meta.AccessRecord, nsName string) (*Key, error) {
	id, plain := namespace.Split(r.Name)
	k := &Key{ID: r.ID, Record: r, Stored: &peerv1.StoredKey{}, use: new(keyUse)}
	plain, k.Cluster = strings.CutPrefix(plain, meta.ClusterAccessPrefix)
	var wanted bool
	if k.Name, wanted = strings.CutPrefix(plain, prefix); !wanted {
		return nil, nil
	}
	if !k.Cluster {
		k.Namespace = namespace.Ref{ID: id, Name: nsName}
	}
	if err := proto.Unmarshal(r.Data, k.Stored); err != nil {
		return nil, fmt.Errorf("decode %s: %w", plain, err)
	}
	grant := k.Stored.GetGrant()
	k.allow, k.groups.Repos = grantedBy(grant), grant.GetGroups()
	k.publishes.Repos, k.reads.Repos, k.works.Repos = grant.GetRepos(), grant.GetRepos(), grant.GetRepos()
	_, err := ParsePermissions(grant.GetAllow())
	return k, err
}

// grantedBy returns a grant's permissions, with those that admin implies.
func grantedBy(g *waystationv1.Grant) Permissions {
	allow, _ := ParsePermissions(g.GetAllow()) // decode reports an error
	if allow&Admin != 0 {
		return allPermissions
	}
	return allow
}

// Title names the key in a message.
func (k *Key) Title() string {
	if k.ofToken {
		return "the token of " + k.Name
	}
	return "the key " + k.Name
}

// AuditName marks a key of the cluster, because a namespace may have a key of the same name.
func (k *Key) AuditName() string {
	if k.Cluster && !k.ofToken {
		return "cluster/" + k.Name
	}
	return k.Name
}

// The values of Key.state in the API.
const (
	StateActive  = "active"
	StateExpired = "expired"
	StateRevoked = "revoked"
)

// State returns one of the State constants.
func (k *Key) State(now time.Time) string {
	switch s := k.Stored; {
	case s.GetRevokedMs() != 0:
		return StateRevoked
	case s.GetExpiresMs() != 0 && now.UnixMilli() >= s.GetExpiresMs():
		return StateExpired
	}
	return StateActive
}

// fault returns why the key, or its previous secret, is no longer valid, or nil.
func (k *Key) fault(previous bool, now time.Time) *denial {
	switch s := k.Stored; {
	case k.State(now) == StateRevoked:
		return unauthenticated(reasonRevoked, "the key %s was revoked at %s: ask for a new one", k.Name, timeText(s.GetRevokedMs()))
	case k.State(now) == StateExpired:
		return unauthenticated(reasonExpired, "the key %s expired at %s: ask for a new one, or for `key set --expires`", k.Name, timeText(s.GetExpiresMs()))
	case previous && now.UnixMilli() >= s.GetPreviousUntilMs():
		return unauthenticated(reasonReplaced, "the key %s was rotated, and this secret expired at %s: use the new one", k.Name, timeText(s.GetPreviousUntilMs()))
	}
	return nil
}

func timeText(unixMs int64) string { return time.UnixMilli(unixMs).UTC().Format(time.RFC3339) }

// denial is a refusal, with the reason under which it is counted.
type denial struct {
	reason string
	*refuse.Refusal
}

// The reasons for a denial, as in the audit and in waystation_access_refusals_total.
const (
	reasonNoKey       = "no_key"
	reasonMalformed   = "malformed_key"
	reasonUnknown     = "unknown_key"
	reasonExpired     = "expired_key"
	reasonRevoked     = "revoked_key"
	reasonReplaced    = "replaced_key"
	reasonPermission  = "permission"
	reasonNamespace   = "namespace"
	reasonRepository  = "repository"
	reasonGroup       = "group"
	reasonTLS         = "tls"
	reasonCertificate = "certificate"
	reasonSignature   = "signature"
	reasonSession     = "console_session"

	reasonToken        = "invalid_token"
	reasonExpiredToken = "expired_token"
	reasonNoRule       = "no_rule"
)

func reasons() []string {
	return []string{
		reasonNoKey, reasonMalformed, reasonUnknown, reasonExpired, reasonRevoked, reasonReplaced, reasonPermission,
		reasonNamespace, reasonRepository, reasonGroup, reasonTLS, reasonCertificate, reasonSignature, reasonSession,
		reasonToken, reasonExpiredToken, reasonNoRule,
	}
}

func unauthenticated(reason, format string, args ...any) *denial {
	return &denial{reason, &refuse.Refusal{Code: refuse.CodeUnauthenticated, Message: fmt.Sprintf(format, args...)}}
}

func denied(reason, field, format string, args ...any) *denial {
	return &denial{reason, &refuse.Refusal{Code: refuse.CodePermissionDenied, Field: field, Message: fmt.Sprintf(format, args...)}}
}
