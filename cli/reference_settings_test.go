package cli

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/days"
	"github.com/waystation/waystation/internal/protocol/setting"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const settingsIntroduction = `# Settings of groups, namespaces and keys

This page is generated from the option 'setting' in ['waystation.proto'](../../messages/waystation/v1/waystation.proto), by
'go test ./cli -run TestReference -update'. A setting has the same name over gRPC, over HTTP and in the file of 'apply'.
The defaults are those of a node that runs without flags. [Commands](commands.md) lists the flags of a node.
`

// docs/reference/settings.md must match waystation.proto and the default settings of a node.
func TestReferenceOfSettings(t *testing.T) {
	t.Parallel()
	e, _ := serve(t, testConfig(t))
	n := connectTo(t, e.Addresses.GRPC)
	group := testkit.Must(n.CreateGroup(t.Context(), &waystationv1.CreateGroupRequest{Name: "g"})).GetGroup().GetSettings()
	var space *waystationv1.NamespaceSettings
	until(t, "the cluster's settings", func() bool {
		space = testkit.Must(n.GetNamespace(t.Context(), &waystationv1.GetNamespaceRequest{Name: "default"})).GetEffective()
		return space.GetRetention() != nil
	})
	checkPage(t, "settings.md", strings.ReplaceAll(settingsIntroduction, "'", "`")+
		settingsTable("Groups", "`group create` and `group set` take these flags.", group)+
		settingsTable("Namespaces", "`namespace create` and `namespace set` take these flags. `max_packet_bytes` is at most the nodes' `--max-content-bytes`. Instead of 0, a flag also takes the word for its meaning: `cluster` or `none`.", space)+
		settingsTable("Limits", "The same commands take these flags, and so do `key create` and `key set`, except `--max-groups`. The settings stand below `limits`.", &waystationv1.Limits{}))
}

func settingsTable(title, introduction string, defaults proto.Message) string {
	text := fmt.Sprintf("\n## %s\n\n%s\n\n| setting | flag | values | default | meaning |\n|---|---|---|---|---|\n", title, introduction)
	for _, s := range setting.Listed(defaults) {
		flag, values, standard := "", s.Values(), ""
		if s.FlagName() != "" {
			flag = "`--" + s.FlagName() + "`"
		}
		if most, err := time.ParseDuration(s.GetMax()); err == nil && s.Type == setting.Duration {
			values = strings.Replace(values, s.GetMax(), days.Format(most), 1)
		}
		if s.Zero != nil && s.GetZero() == "" {
			values += ", or 0"
		}
		if s.GetFixed() {
			values += "fixed at the creation"
		}
		if !s.IsZero(defaults) || len(s.GetChoices()) > 0 { // IsZero includes the first choice
			standard = s.Format(s.In(defaults))
		}
		text += fmt.Sprintf("| `%s` | %s | %s | %s | %s |\n", s.Name(), flag, values, cmp.Or(standard, "-"), strings.ReplaceAll(s.GetHelp(), "*", `\*`))
	}
	return text
}
