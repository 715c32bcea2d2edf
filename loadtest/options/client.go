package options

// Client names the client library that sends and handles the packets.
type Client string

// The values of --client.
const (
	Go         Client = "go"
	Python     Client = "python"
	TypeScript Client = "typescript"
)

func (o *Options) validateClient(need rule) {
	if o.Client != Python && o.Client != TypeScript {
		need(o.Client == Go, "--client %q: must be go, python or typescript", o.Client)
		return
	}
	need(o.Scenario.Name == "", "--scenario with --client %s: the scenarios need the Go client; leave one of them out", o.Client)
	need(!o.ConnectionsGiven, "--connections with --client %s: that client opens connections as it needs them; leave --connections out", o.Client)
	need(o.Workers <= maxWorkerProcesses, "--workers %d with --client %s: each worker is a process; use at most %d", o.Workers, o.Client, maxWorkerProcesses)
	need(o.Secure != TLS || !o.NeedsNetwork() || o.Between == BetweenProxies,
		"--secure tls with --client %s and --fault partition or --sites: the nodes' certificate is valid only on loopback; add --between proxies", o.Client)
}

const maxWorkerProcesses = 64
