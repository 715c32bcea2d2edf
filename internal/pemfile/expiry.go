package pemfile

import (
	"crypto/x509"
	"slices"
	"time"
)

// Expiry returns the earliest expiry time of the certificates. The list must not be empty.
func Expiry(list []*x509.Certificate) time.Time {
	return slices.MinFunc(list, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }).NotAfter
}

// LongestLived returns the certificate chain that expires last. Its argument is the result of x509.Certificate.Verify.
func LongestLived(chains [][]*x509.Certificate) []*x509.Certificate {
	return slices.MaxFunc(chains, func(a, b []*x509.Certificate) int { return Expiry(a).Compare(Expiry(b)) })
}
