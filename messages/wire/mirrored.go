package wire

// What a mirror adds to a packet does not count towards the limits. Otherwise a cluster would refuse packets that
// another cluster with the same limits has accepted.
const (
	// RouteKey is the metadata key under which mirrors list the clusters that a packet came through.
	RouteKey = "waystation-route"
	// MirrorIDPrefix begins the id that a mirror gives to a packet that has none.
	MirrorIDPrefix = "mirror/"

	maxRoute    = 1 << 10 // bytes: 31 clusters
	maxMirrorID = 80      // bytes
)

// IsRoute reports whether a metadata pair is a mirror's route, which the limits of metadata do not count.
func IsRoute[T string | []byte](key, value T) bool {
	return string(key) == RouteKey && len(value) <= maxRoute
}

func isMirrorID(id []byte) bool {
	n := len(MirrorIDPrefix)
	return len(id) > n && len(id) <= maxMirrorID && string(id[:n]) == MirrorIDPrefix
}

// fitsWithoutRoute reports whether the packet has a route, and its other metadata is within the limits.
func (p *Packet) fitsWithoutRoute(l *Limits) (fits bool) {
	p.EachMetadata(func(k, v []byte) bool {
		fits = IsRoute(k, v) && p.MetadataPairs-1 <= l.MetadataPairs && p.MetadataBytes-len(k)-len(v) <= l.MetadataBytes
		return !fits
	})
	return fits
}
