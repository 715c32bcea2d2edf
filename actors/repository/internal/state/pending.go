package state

import (
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// LoadSendTotals returns the totals of the sends that wait at a repository. It reads nothing in a namespace without sends.
func (st *Partition) LoadSendTotals(repo string) (x record.SendTotals, err error) {
	if ns := st.FindNamespace(namespace.Of(repo)); ns != nil && ns.Usage.Sends > 0 {
		_, err = st.GetRecord(st.Keys.SendQueue(repo, nil), x.Decode)
	}
	return x, err
}

// SendsAreFull reports whether a repository's waiting sends have reached the limits of a backlog.
func (st *Partition) SendsAreFull(repo string) (bool, error) {
	x, err := st.LoadSendTotals(repo)
	if x.Packets == 0 {
		return false, err
	}
	limits := &st.FindNamespace(namespace.Of(repo)).Limits
	return x.Packets >= limits.BacklogPackets || x.Bytes >= limits.BacklogBytes, nil
}
