package config

import (
	"net/url"

	"github.com/spf13/pflag"

	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/internal/option"
	"github.com/waystation/waystation/internal/version"
)

// The commands share these names with a node, so they are defined in packages that import nothing of the server.

// The variables with which commands find nodes, choose a namespace, and get a key and TLS.
const (
	AddrVariable          = option.AddrVariable
	NamespaceVariable     = option.NamespaceVariable
	KeyVariable           = option.KeyVariable
	KeyFileVariable       = option.KeyFileVariable
	TokenCommandVariable  = option.TokenCommandVariable
	TLSVariable           = option.TLSVariable
	TLSCAVariable         = option.TLSCAVariable
	TLSClientCertVariable = option.TLSClientCertVariable
	TLSClientKeyVariable  = option.TLSClientKeyVariable
)

// EndpointsFile is the name of the file in a data folder that describes its running node.
const EndpointsFile = local.EndpointsFile

type (
	// Addresses are where a node listens, as host:port.
	Addresses = local.Addresses
	// Endpoints describes a running node for local tools.
	Endpoints = local.Endpoints
	// Typo is a variable that has no effect, and the one that was probably meant.
	Typo = option.Typo
)

// Version returns the version of this build, without a leading "v".
func Version() string { return version.String() }

// Commit returns the first 12 digits of this build's revision, or "".
func Commit() string { return version.Commit() }

// WriteEndpoints atomically writes e to its data folder.
func WriteEndpoints(e *Endpoints) error { return local.WriteEndpoints(e) }

// ReadEndpoints reads dir's endpoints file. The node that wrote it may be gone.
func ReadEndpoints(dir string) (*Endpoints, error) { return local.ReadEndpoints(dir) }

// RemoveEndpoints retires dir's endpoints file if it belongs to pid.
func RemoveEndpoints(dir string, pid int) error { return local.RemoveEndpoints(dir, pid) }

// FindEndpoints reads the endpoints files in dir and in the folders directly below it.
func FindEndpoints(dir string) []*Endpoints { return local.FindEndpoints(dir) }

// LastAddresses returns the addresses at which a data folder's node last listened.
func LastAddresses(dir string) Addresses { return local.LastAddresses(dir) }

// StripLoopbackZone removes the interface from a loopback address.
func StripLoopbackZone(addr string) string { return local.StripLoopbackZone(addr) }

// ExpandPath expands a leading ~, and refuses other shell syntax.
func ExpandPath(path string) (string, error) { return option.ExpandPath(path) }

// WithoutPath removes the file's path from an *os.PathError.
func WithoutPath(err error) error { return option.WithoutPath(err) }

// ParseOTLPEndpoint parses the address of an OpenTelemetry collector.
func ParseOTLPEndpoint(text string) (*url.URL, error) { return option.ParseOTLPEndpoint(text) }

// NormalizeFlagValue rewrites a flag's value where pflag would misread it.
func NormalizeFlagValue(f *pflag.Flag, value string) string {
	return option.NormalizeFlagValue(f, value)
}

// FlagError improves an error that pflag returned for args.
func FlagError(flags *pflag.FlagSet, args []string, err error) error {
	return option.FlagError(flags, args, err)
}

// CheckMissingValue returns an error if a flag took the next flag as its value.
func CheckMissingValue(flags *pflag.FlagSet, args []string, f *pflag.Flag, value string) error {
	return option.CheckMissingValue(flags, args, f, value)
}

// Nearest returns the candidate that name most likely means, or "".
func Nearest(name string, names []string) string { return option.Nearest(name, names) }

// Misspelt returns the entries of environ that are probably misspellings of one of variables.
func Misspelt(environ, variables []string) []Typo { return option.Misspelt(environ, variables) }

// CredentialVariables returns the variables for a key and TLS.
func CredentialVariables() []string { return option.CredentialVariables() }

// TargetVariable returns the form of a credential variable for mirror's target.
func TargetVariable(name string) string { return option.TargetVariable(name) }
