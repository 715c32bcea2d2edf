package workload

// Together returns a stream that sends the given number of consecutive packets to each chosen
// repository, like a commit that changes many files.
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

// Next implements Stream.
func (t *togetherStream) Next(buf []byte) (Packet, error) {
	item, err := t.Stream.Next(buf)
	if t.n%t.packets == 0 {
		t.repo = item.Repo
	}
	t.n++
	item.Repo = t.repo
	return item, err
}
