package gossip

import "testing"

// FuzzKeys checks that an accepted key file has only valid keys, and an allowed number of them.
func FuzzKeys(f *testing.F) {
	f.Add([]byte("# ours\nMDEyMzQ1Njc4OWFiY2RlZg==\n"))
	f.Add([]byte("MDEyMzQ1Njc4OWFiY2RlZg==\r\nMDEyMzQ1Njc4OWFiY2RlZg=="))
	f.Fuzz(func(t *testing.T, data []byte) {
		keys, err := parseKeys(data)
		if err == nil && (len(keys) == 0 || len(keys) > maxKeys) {
			t.Fatalf("%d keys", len(keys))
		}
		for _, k := range keys {
			if len(k) != 16 && len(k) != 24 && len(k) != 32 {
				t.Fatalf("a key of %d bytes", len(k))
			}
		}
	})
}
