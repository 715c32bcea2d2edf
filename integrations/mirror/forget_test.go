package mirror

import (
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
)

func TestCopiesKeepIDWindowAndForgetIdle(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		source, target := serveInMemory(t, time.Hour), serveInMemory(t, time.Hour)
		m := testkit.Must(New(Config{
			Source: source, Target: target, SourceID: "src", TargetID: "dst", Group: "mirror", Options: []client.WorkOption{client.WithRepos("*"), client.WithMaxPackets(1)}, Logger: quiet,
		}))
		testkit.Must(source.Publish(t.Context(), &client.Packet{RepoID: "r", PacketID: "id", IDWindow: time.Minute, ForgetIdle: true}))
		testkit.NoError(t, m.Run(t.Context()))
		var got []any
		for p, err := range target.AllPackets(t.Context(), "r", 0) {
			testkit.NoError(t, err)
			got = append(got, p.IDWindow, p.ForgetIdle)
		}
		testkit.Equal(t, "fields", got, []any{time.Minute, true})
	})
}
