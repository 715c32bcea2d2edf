package server_test

import (
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/waystation/waystation/internal/testkit"
)

func TestIDWindowAndForgetIdleThroughEachNode(t *testing.T) {
	t.Parallel()
	throughEachNode(t, func(t *testing.T, h keyHolder) {
		h.n.publish("headers", "x", h.headers("Waystation-Packet-Id", "id", "Waystation-Id-Window", "5m", "Waystation-Forget-Idle", "true")...)
		h.mustHTTP("POST /v1/packets", `{"packets":[{"repo_id":"json","packet_id":"id","id_window":"300s","forget_idle":true}]}`, nil)
		for _, repo := range []string{"headers", "json"} {
			h.want("GET /v1/repos/"+repo+"/packets/id", "", codes.OK, `"id_window":"300s"`, `"forget_idle":true`)
			testkit.Equal(t, "a resend", h.publishFields(`"repo_id":"`+repo+`","packet_id":"id","id_window":"1s","first_wins":true`).GetDuplicate(), true)
		}
		for fields, want := range map[string]string{
			`"packet_id":"x","id_window":"0.999s"`:  "from 1 second to 7 days",
			`"packet_id":"x","id_window":"604801s"`: "from 1 second to 7 days",
			`"packet_id":"x","id_window":"-5s"`:     "from 1 second to 7 days",
			`"id_window":"5s"`:                      "needs an id",
		} {
			h.want("Publish", `{"packet":{"repo_id":"q",`+fields+`}}`, codes.InvalidArgument, want)
		}
		h.publishFields(`"repo_id":"q","unordered":true,"id_window":"5s"`)
		for _, field := range []string{`"id_window":"5s"`, `"forget_idle":true`} {
			h.want("CreateSchedule", `{"name":"s","definition":{"cron":"0 0 * * *","packet":{"repo_id":"q",`+field+`}}}`, codes.InvalidArgument, "not allowed in a schedule")
		}
	})
}
