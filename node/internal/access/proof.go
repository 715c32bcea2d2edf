package access

import (
	"crypto/hmac"
	"crypto/sha256"
)

// ProveFileKey returns a proof that this node has the key of --admin-key-file, or nil. The proof is valid only for the given subject.
func (g *Gate) ProveFileKey(subject []byte) []byte {
	if hash := g.fileKey.Load(); hash != nil {
		return proofOf(hash[:], subject)
	}
	return nil
}

// AcceptsProof reports whether ProveFileKey has made a proof with the cluster's key, or with the key in this node's own file.
func (g *Gate) AcceptsProof(subject, proof []byte) bool {
	if own := g.ProveFileKey(subject); own != nil && hmac.Equal(proof, own) {
		return true
	}
	stored := g.current().storedAdminKey(g.cfg.Cluster.View())
	return stored != nil && hmac.Equal(proof, proofOf(stored.Stored.GetSecret(), subject))
}

func proofOf(hash, subject []byte) []byte {
	mac := hmac.New(sha256.New, hash)
	mac.Write([]byte("waystation node "))
	mac.Write(subject)
	return mac.Sum(nil)
}
