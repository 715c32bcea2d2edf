package options

import (
	"flag"
	"fmt"
	"io"
	"strings"
)

const helpIntro = `Usage: go run ./loadtest [flags]

Puts load on Waystation nodes, and checks that no packet is lost, duplicated or reordered.
Without flags it starts one node and replays real code. This kills one of three nodes every 5 s:
  go run ./loadtest --nodes 3 --fault kill:every=5s

`

const helpEnd = `
Exit codes: 0 passed, 1 a check or a goal failed, 2 invalid flags, 3 the test could not run.
docs/internals/other-loads.md explains the faults and scenarios, and measuring.md the sites.
`

// printHelp writes the help text. Unlike flag.PrintDefaults, it shows each flag on one line, with two dashes.
func printHelp(fs *flag.FlagSet, out io.Writer) {
	fmt.Fprint(out, helpIntro)
	fs.VisitAll(func(f *flag.Flag) {
		placeholder, text := flag.UnquoteUsage(f)
		text = strings.TrimPrefix(text, placeholder)
		if f.DefValue != "" && f.DefValue != "0" && f.DefValue != "false" {
			text += " (default " + f.DefValue + ")"
		}
		fmt.Fprintf(out, "  --%-23s%s\n", f.Name+" "+placeholder, text)
	})
	fmt.Fprint(out, helpEnd)
}
