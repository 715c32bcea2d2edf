package overview

import (
	"fmt"
	"time"

	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access"
)

// keyNotice is how long before its expiry a key is reported, as in deploy/prometheus/alerts.yaml.
const keyNotice = 14 * 24 * time.Hour

// keyFindings words its findings alike on all nodes, so that withoutRepeats can merge them.
func (o *Overview) keyFindings() (list []*waystationv1.Finding) {
	for _, x := range o.cfg.Gate.Expiries() {
		if time.Until(x.At) >= keyNotice || len(list) == maxOfAKind {
			break
		}
		list = append(list, keyFinding(x))
	}
	return list
}

func (o *Overview) issuerFindings() (list []*waystationv1.Finding) {
	for _, x := range o.cfg.Gate.IssuerOutages() {
		f := NewFinding(issuerUnreachable, fmt.Sprintf("the signing keys of the issuer %s cannot be fetched: %v", x.Name, x.Cause), "issuer list")
		f.Node, f.Since = o.cfg.Member.NameOf(o.cfg.Self), wire.TimestampOf(x.Since.UnixMilli())
		list = append(list, f)
	}
	return list
}

func keyFinding(x access.Expiry) (f *waystationv1.Finding) {
	k, at := x.Key, x.At.UTC().Format("2006-01-02 15:04 MST")
	name, extend, callers := k.Name, "key set "+k.Name+" --expires 90d", "audit --key-name "+k.AuditName()+" --since 1h"
	if k.Cluster {
		name, extend, callers = name+" of the whole cluster", extend+" --cluster", callers+" --all"
	}
	switch {
	case x.Previous && x.Refused:
		f = NewFinding(keyExpired, fmt.Sprintf("the key %s was rotated, and callers still send the old secret, which expired at %s", name, at), callers)
		f.Remedy = "Give these callers the new secret. The audit has their addresses. If the new secret is lost, rotate the key again."
	case x.Previous:
		f = NewFinding(keyExpiring, fmt.Sprintf("the key %s was rotated, and callers still send the old secret, which expires at %s", name, at), "")
		f.Remedy = "Give these callers the new secret before then."
	case x.Refused:
		f = NewFinding(keyExpired, fmt.Sprintf("the key %s expired at %s, and its callers are refused", name, at), extend)
	default:
		f = NewFinding(keyExpiring, fmt.Sprintf("the key %s expires at %s", name, at), extend)
	}
	if f.Namespace = k.Namespace.Name; x.Refused {
		f.Since = wire.TimestampOf(x.At.UnixMilli())
	}
	f.Command = inNamespace(f.GetCommand(), f.GetNamespace())
	return f
}
