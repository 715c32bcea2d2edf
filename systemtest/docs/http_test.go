package docs

import (
	"fmt"
	"testing"
)

func TestPositionsKeepOrderOverHTTP(t *testing.T) {
	n := startNode(t, t.TempDir())
	for _, x := range []struct {
		position, status int
		answer           string
	}{{2, 409, "UNKNOWN_PRODUCER"}, {1, 200, `"sequence":"1"`}, {3, 409, "GAP"}, {2, 200, `"sequence":"2"`}, {3, 200, `"sequence":"3"`}} {
		packet := fmt.Sprintf(`{"text":"x","position":{"producer":"me","epoch":1,"sequence":%d}}`, x.position)
		contains(t, n.want(x.status, "POST /v1/repos/r/packets", packet), x.answer)
	}
}

func TestSettlingOutOfOrderOverHTTP(t *testing.T) {
	n := startNode(t, t.TempDir())
	n.run("group create g")
	n.run("send --repo r")
	n.run("send --repo r")
	token := matches(`"lease_token":"(\d+)"`, n.want(200, "POST /v1/groups/g/pull", `{"wait_ms":60000,"lease_ms":600000}`))[0]
	settle := func(sequence, status int) string {
		return n.want(status, "POST /v1/groups/g/settle",
			fmt.Sprintf(`{"settlements":[{"repo_id":"r","sequence":%d,"lease_token":%s,"outcome":"done"}]}`, sequence, token))
	}
	settle(2, 200)
	settle(1, 200)
	settle(2, 200)
}
