// Command install sets up the Python client, the TypeScript client and the official MCP clients inside the checkout, as
// their tests do. If its argument is "console", it installs the console's tools instead.
package main

import (
	"context"
	"fmt"
	"os"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/waystation/waystation/internal/clientenv"
)

func main() {
	ctx := context.Background()
	type finder = func(context.Context) (*clientenv.Env, error)
	finders := []finder{clientenv.Python, clientenv.TypeScript, clientenv.PythonMCP, clientenv.TypeScriptMCP}
	if slices.Contains(os.Args[1:], "console") {
		finders = []finder{clientenv.Console}
	}
	var installs errgroup.Group
	for _, find := range finders {
		installs.Go(func() error {
			env, err := find(ctx)
			if err != nil {
				return err
			}
			return env.Install(ctx)
		})
	}
	if err := installs.Wait(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
