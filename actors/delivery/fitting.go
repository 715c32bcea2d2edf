package delivery

// DefaultCredit is the credit of a worker that names neither a credit nor a batch size.
const DefaultCredit = 32

// OverheadBytes bounds what a delivery has in a message beside its packet, in bytes.
const OverheadBytes = 96

// CountFitting is how many of the deliveries, from the first on, go into one message of most bytes. A larger packet goes into a
// message of its own: stock gRPC clients refuse messages above 4 MiB, and lose all that is in them.
func CountFitting(list []Delivery, most int) int {
	size := 0
	for i := range list {
		if size += len(list[i].Packet) + OverheadBytes; size > most && i > 0 {
			return i
		}
	}
	return len(list)
}

// ReleaseSettlements are the settlements that give deliveries back which a pull does not return. A worker that pulls again under its
// name keeps what it held before.
func ReleaseSettlements(list []Delivery) (out []Settlement) {
	for i := range list {
		if d := &list[i]; !d.Redelivered {
			out = append(out, Settlement{Repo: d.Repo, Seq: d.Seq, Token: d.Token, Outcome: OutcomeRelease})
		}
	}
	return out
}
