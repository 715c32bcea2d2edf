package workload

// Together returns s with so many packets of a repository after each other, as a change
// of many files brings them.
func Together(s Stream, packets int) Stream {
	if packets <= 1 {
		return s
	}
	return &togetherStream{Stream: s, packets: packets}
}

type togetherStream struct {
	Stream

	packets, n, repo int
}

// Next is the stream's, for the repository whose turn it is.
func (t *togetherStream) Next(buf []byte) (Packet, error) {
	item, err := t.Stream.Next(buf)
	if t.n%t.packets == 0 {
		t.repo = item.Repo
	}
	t.n++
	item.Repo = t.repo
	return item, err
}
