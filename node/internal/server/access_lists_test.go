package server_test

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/waystation/waystation/internal/testkit"
)

// pages reads all pages of a listing, and returns the names on each page. For an audit record it returns the action instead of a name.
func (h keyHolder) pages(url string) (pages [][]string) {
	for cursor := ""; ; {
		var page struct {
			Namespaces, Keys, Schedules, Records []struct{ Name, Action string }
			Cursor                               string
		}
		h.mustHTTP("GET "+url+"&cursor="+cursor, "", &page)
		var names []string
		for _, x := range slices.Concat(page.Namespaces, page.Keys, page.Schedules, page.Records) {
			names = append(names, cmp.Or(x.Name, x.Action))
		}
		if pages, cursor = append(pages, names), page.Cursor; cursor == "" {
			return pages
		}
	}
}

func TestListsOfAccessHaveFiltersAndPages(t *testing.T) {
	t.Parallel()
	root := startKeyed(t)
	lead := root.newTeam("shop")
	for _, name := range []string{"shop-eu", "sho", "shop-us", "tools"} {
		root.mustHTTP("POST /v1/namespaces", `{"name":"`+name+`"}`, nil)
	}
	for _, name := range []string{"ci-b", "ci", "ci-a"} {
		lead.create(name, grantRead)
	}
	for _, name := range []string{"weekly", "daily"} {
		lead.mustHTTP("POST /v1/schedules", fmt.Sprintf(`{"name":%q,"cron":"0 3 1 1 *","packet":{"repo_id":"r"}}`, name), nil)
	}
	testkit.Prints(t, "audit", "[[schedule create schedule create key create key create] [key create key create]]", lead.pages("/v1/audit?newest_first=true&limit=4"))
	testkit.Prints(t, "namespaces", "[[shop shop-eu] [shop-us]]", root.pages("/v1/namespaces?prefix=shop&limit=2"))
	testkit.Prints(t, "the default namespace", "[[default]]", root.pages("/v1/namespaces?prefix=d"))
	testkit.Prints(t, "a team's namespace", "[[shop]] [[]]", fmt.Sprint(lead.pages("/v1/namespaces?prefix=sh"), lead.pages("/v1/namespaces?prefix=t")))
	testkit.Prints(t, "keys", "[[ci ci-a] [ci-b lead]]", lead.pages("/v1/keys?limit=2"))
	testkit.Prints(t, "keys with a prefix", "[[ci-a ci-b]]", lead.pages("/v1/keys?prefix=ci-"))
	testkit.Prints(t, "schedules", "[[daily] [weekly]]", lead.pages("/v1/schedules?limit=1"))
	lead.want("GET /v1/schedules?limit=257", "", codes.InvalidArgument, "at most 256")
}
