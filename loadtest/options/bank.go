package options

// BankParams holds the parameters of the Bank scenario.
type BankParams struct {
	Accounts int
	// Transfers is the number of transfers per second, and Audits the number of times that all of them must end.
	Transfers float64
	Audits    int
	// From and To are other builds of this program, or empty for this build. The nodes begin with From, and are updated to this build
	// before the bank opens. The rolling update under the transfers leads to To.
	From, To string
}

func (o *Options) validateBank(need rule) {
	p := &o.Scenario.Bank
	need(o.Targets == "" && o.Nodes >= quorumNodes, "kills and updates local nodes; use --nodes %d or more, and leave --target out", quorumNodes)
	need(p.Accounts >= 2 && p.Accounts <= 1_000_000, "accounts=%d must be 2 to 1000000", p.Accounts)
	need(p.Transfers >= 1 && p.Transfers <= 10_000, "transfers=%v must be 1 to 10000 a second", p.Transfers)
	need(p.Audits >= 1 && p.Audits <= 1000, "audits=%d must be 1 to 1000", p.Audits)
}
