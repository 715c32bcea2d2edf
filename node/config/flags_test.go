package config

import (
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

// Each flag changes its own setting and no other, from the command line, a variable and the settings file.
func TestEveryFlagSetsItsOwnField(t *testing.T) {
	// The fields whose names differ from their flags' names, apart from a leading "max".
	renamed := map[string]string{"config": "File", "gossip-advertise": "GossipIP"}
	base, err := Load(nil, env())
	if err != nil {
		t.Fatal(err)
	}
	for _, g := range base.FlagGroups() {
		g.Flags.VisitAll(func(f *pflag.Flag) {
			value := map[string]string{"bool": strconv.FormatBool(f.DefValue != "true"), "duration": "77s"}[f.Value.Type()]
			if value == "" {
				value = "77"
			}
			sources := [][]string{{"--" + f.Name + "=" + value}, nil, {"--config", write(t, f.Name+": "+value)}}
			if f.Name == "config" {
				value = write(t, "")
				sources = [][]string{{"--config", value}, nil}
			}
			for _, args := range sources {
				getenv := env()
				if args == nil {
					getenv = env("WAYSTATION_"+strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_")), value)
				}
				c, err := Load(args, getenv)
				if f.Name != "config" {
					c.File = ""
				}
				changed := changedFields(reflect.ValueOf(base), reflect.ValueOf(c))
				own := len(changed) == 1 && (changed[0] == renamed[f.Name] || strings.TrimPrefix(fold(changed[0]), "max") == strings.TrimPrefix(fold(f.Name), "max"))
				if err != nil || !own || !c.Given(f.Name) || base.Given(f.Name) {
					t.Errorf("--%s from %q changes %v, given %v: %v", f.Name, args, changed, c.Given(f.Name), err)
				}
			}
		})
	}
}

// changedFields returns the names of the exported fields that differ between two structs, or structs in them.
func changedFields(a, b reflect.Value) (names []string) {
	for i := range a.NumField() {
		switch f := a.Type().Field(i); {
		case !f.IsExported():
		case f.Type.Kind() == reflect.Struct:
			names = append(names, changedFields(a.Field(i), b.Field(i))...)
		case !a.Field(i).Equal(b.Field(i)):
			names = append(names, f.Name)
		}
	}
	return names
}

// fold makes the name of a flag equal to that of its field.
func fold(name string) string {
	return strings.NewReplacer("-", "", "_", "").Replace(strings.ToLower(name))
}
