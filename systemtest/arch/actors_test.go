package arch

import (
	"path"
	"slices"
	"strings"
	"testing"
)

// actorsTable lists, for each package in actors, the other packages in actors that it may import.
// Every package may also import the cores, actors/refuse and the helpers in actors/internal.
var actorsTable = map[string][]string{
	"actors":              {"actors/applied", "actors/census", "actors/maintenance", "actors/timing"},
	"actors/census":       {},
	"actors/delivery":     {"actors", "actors/applied", "actors/maintenance", "actors/timing"},
	"actors/due":          {"actors"},
	"actors/timing":       {},
	"actors/timing/spans": {"actors/timing"},
	"actors/query":        {"actors/applied"},
	"actors/applied":      {},
	"actors/maintenance":  {},
}

func TestActorsPackagesPointOneWay(t *testing.T) {
	for _, f := range sources(t) {
		from := path.Dir(f.path)
		for _, imp := range imports(f) {
			to := strings.TrimPrefix(imp, module+"/")
			if to == "actors/internal/actorstest" {
				t.Errorf("%s imports %s, which is for tests", f.path, to)
			}
			if _, listed := actorsTable[to]; listed && under(from, "actors") && !slices.Contains(actorsTable[from], to) {
				t.Errorf("%s imports %s: %s may import %v only", f.path, to, from, actorsTable[from])
			}
		}
	}
}
