package option

import (
	"slices"
	"strings"
)

// VariablePrefix starts the name of every environment variable.
const VariablePrefix = "WAYSTATION_"

// AddrVariable names the nodes that commands talk to.
const AddrVariable = VariablePrefix + "ADDR"

// NamespaceVariable names the namespace in which commands act.
const NamespaceVariable = VariablePrefix + "NAMESPACE"

// The variables with which commands get a key and TLS. mirror has the same with WAYSTATION_TO_ for its target.
const (
	KeyVariable           = VariablePrefix + "KEY"
	KeyFileVariable       = VariablePrefix + "KEY_FILE"
	TokenCommandVariable  = VariablePrefix + "TOKEN_COMMAND"
	TLSVariable           = VariablePrefix + "TLS"
	TLSCAVariable         = VariablePrefix + "TLS_CA"
	TLSClientCertVariable = VariablePrefix + "TLS_CLIENT_CERT"
	TLSClientKeyVariable  = VariablePrefix + "TLS_CLIENT_KEY"
)

// CredentialVariables returns the variables above.
func CredentialVariables() []string {
	return []string{KeyVariable, KeyFileVariable, TokenCommandVariable, TLSVariable, TLSCAVariable, TLSClientCertVariable, TLSClientKeyVariable}
}

// TargetVariable returns the variable for mirror's target that corresponds to one of CredentialVariables.
func TargetVariable(name string) string {
	return VariablePrefix + "TO_" + strings.TrimPrefix(name, VariablePrefix)
}

func isCredentialVariable(name string) bool {
	return slices.ContainsFunc(CredentialVariables(), func(v string) bool { return name == v || name == TargetVariable(v) })
}
