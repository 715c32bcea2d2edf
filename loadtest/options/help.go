package options

import (
	"flag"
	"fmt"
	"io"
	"strings"
)

const helpIntro = `Usage: go run ./loadtest [flags]

Puts load on Waystation nodes and checks that no packet is lost, duplicated,
reordered, or settled under a stale lease. Without flags it starts one local
node and replays real code for about 30 seconds.

Example: kill, pause and cut off three nodes in turn, and chart latency,
throughput and the faults in an HTML page:
  go run ./loadtest --nodes 3 --duration 60s --fault kill:every=10s,pause:every=7s,partition:every=13s --html page.html

Scenarios, with the defaults of their parameters:
  --scenario workers-die[:every=3s]
      Kills half of the workers at once, repeatedly. Leases must never overlap,
      and throughput must recover within one lease.
  --scenario isolation[:every=1s,hot=0.5]
      Turns a stuck, a failing and a hot repository on and off. The p99 latency
      of the other repositories may rise by at most 10%.
  --scenario backlog[:depth=10,small=0.1]
      Queues depth packets in each of --repos lanes, then starts the workers.
      Compares the throughput with that of a backlog in a small share of lanes.
  --scenario burst[:hot=0,memory=512]
      Sends ten times the rate for 10s to a node limited to memory MiB. Reports
      refusals, retry delays and recovery time. With hot=N, N repositories send
      at full speed instead, and the others must not be refused.
  --scenario crowd[:connections=10000,kind=grpc]
      Adds idle connections (grpc, http or mute), unread streams, truncated
      calls, floods of resends and a restarting producer. Reports their cost
      and checks the answers.
  --scenario namespaces[:count=10000,idle=20s]
      Creates namespaces with a group each, and restarts a node. Reports the
      memory and CPU use of the idle nodes, then runs the load beside them.
  --scenario soak
      Runs for an hour, or --duration. Memory, open files, goroutines and the
      data folder must stop growing.
  --scenario tenants[:every=3s,capacity=0,wrong-keys=10000]
      Two teams share three nodes. One has a limit of a quarter of capacity
      packets a second; 0 measures the capacity first. In turns it keeps to its
      limits, or floods at ten times them with packets, ids, groups and
      connections. In a third turn, wrong-keys calls a second arrive from
      127.0.0.2. The p99 latency of the other team, which sends --rate, may
      rise by at most 10%. The flood must get its limit within 10%. It runs
      for 12 minutes, because the p99 of a few phases varies by more than that.
  --scenario weekend[:backlog=2GB,missed=1GB,steps=return+replace+work+free]
      Fills a backlog of 10 KiB packets on three nodes, without workers. One
      node is down for the last part: missed, by default at most half. Then it
      runs the steps at 500 new packets a second, each for at most --drain:
        return   the node comes back and catches up
        replace  a node is lost, and an empty one takes its place
        quiet    the new packets stop; not a default step
        work     64 handlers work off the backlog
        free     each data folder shrinks to allowance=512MiB
        idle     instead of free: the same without new packets
      Each receipt must arrive within 0.1s, except in the election after the
      loss. The disk must be free within 60s. memory=N limits each node to
      N MiB. The temporary folder needs at least 3.3 times the backlog and
      1.6 GB.
  --scenario doubling[:backlog=5GB,kills=true]
      Fills a backlog in a million repositories on three nodes. Under load,
      the 6 partitions are doubled twice, with three new nodes between. One node
      after another is killed, at each step of a split in turn. The replicas
      must agree afterwards, and no attempt may be charged. With kills=false,
      each receipt must arrive within 2s. The temporary folder needs at least
      6 times the backlog and 3.3 GB.
  --scenario counter[:state=true]
      Counts each repository's packets in its state, and checks every count.
      Compare the throughput with that of state=false.
  --scenario timers[:timers=10000,at=5s,within=20s]
      Sets timers that are due during the load, evenly within a period. Each
      must fire once and never early, and 99% must reach a handler within 0.1s.
  --scenario timer-burst[:timers=100000,at=20s,within=1s]
      The same with other goals: all timers must reach a handler within 10s,
      and the p99 of the load's receipts may rise at most fivefold.
  --scenario waiting[:timers=10000000,states=1000000,idle=20s]
      Stores timers and states, and restarts a node. They may add 200 MB to an
      idle node's memory. The load then runs beside them.
  --scenario bank[:accounts=1000,transfers=20,audits=12,from=FILE,to=FILE]
      Runs transfers between accounts for an hour, through kills, pauses, power
      loss, a doubling and a rolling update. At each audit all transfers must
      end, with an unchanged sum. FILE is another build of the load test. The
      nodes begin with from, and get this build before the bank opens. The
      rolling update gives them the build to, by default this one.

Several sites, with the leaders and the senders in the first:
  go run ./loadtest --sites a,b,c --rtt 20ms,80ms,80ms --prefer a --rate 2000
  Without faults, an election is a missed goal. After each of these two faults
  the test waits, for at most --drain, until all replicas have caught up and the
  leaders are back in the preferred site:
  --fault site:every=10s[,for=5s,by=kill|cut,only=SITE,times=N]
      Kills a site's nodes or cuts them off silently; by default both in turn.
      The senders stay with the surviving sites.
  --fault link:every=10s[,for=5s,way=both|one,flap=DURATION,only=a-b,times=N]
      Cuts a link. With flap, it is down and up in turn for that long.
  Each site or link is hit in turn. With times, the load lasts until each was
  hit N times.

Exit codes:
  0  all checks passed
  1  a promise was violated, or a scenario missed its goal
  2  invalid flags
  3  the test could not run

Flags:
`

// helpWidth is the width at which the flags' descriptions wrap.
const helpWidth = 80

// printHelp writes the help text. Unlike flag.PrintDefaults, it shows flags with two dashes, does
// not repeat the placeholder in the description, and wraps lines.
func printHelp(fs *flag.FlagSet, out io.Writer) {
	var b strings.Builder
	b.WriteString(helpIntro)
	fs.VisitAll(func(f *flag.Flag) {
		placeholder, text := flag.UnquoteUsage(f)
		text = strings.TrimPrefix(text, placeholder)
		if f.DefValue != "" && f.DefValue != "0" && f.DefValue != "false" {
			text += " Default: " + f.DefValue + "."
		}
		fmt.Fprintf(&b, "  --%s\n", strings.TrimSpace(f.Name+" "+placeholder))
		const indent = "     "
		line := indent
		for word := range strings.FieldsSeq(text) {
			if len(line)+1+len(word) > helpWidth {
				b.WriteString(line + "\n")
				line = indent
			}
			line += " " + word
		}
		b.WriteString(line + "\n")
	})
	fmt.Fprint(out, b.String())
}
