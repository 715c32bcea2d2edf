package schedule

import (
	"archive/zip"
	"bytes"
	_ "embed"
	"fmt"
	"io/fs"
	"strings"
	"time"
)

// zoneFiles is the IANA time zone database, which is in the public domain. Go's own copy is as old as the compiler. `make time-zones` renews it.
//
//go:embed zones.zip
var zoneFiles []byte

// LoadZone returns the zone of an IANA name, or UTC for "". It refuses names whose meaning depends
// on the machine. It prefers the machine's zone files, which its operator can update.
func LoadZone(name string) (*time.Location, error) {
	// IANA names begin with a capital, unlike "localtime", "posix/…" and "right/…" in zone folders.
	if name == "" || 'A' <= name[0] && name[0] <= 'Z' && name != "Local" && !strings.Contains(name, "//") && !strings.Contains(name, ".") {
		if zone, err := time.LoadLocation(name); err == nil {
			return zone, nil
		}
		if zone, err := builtInZone(name); err == nil {
			return zone, nil
		}
	}
	return nil, fmt.Errorf("%.70q is not a time zone: want an IANA name such as Europe/Berlin or UTC", name)
}

func builtInZone(name string) (*time.Location, error) {
	files, err := zip.NewReader(bytes.NewReader(zoneFiles), int64(len(zoneFiles)))
	if err != nil {
		return nil, err
	}
	data, err := fs.ReadFile(files, name)
	if err != nil {
		return nil, err
	}
	return time.LoadLocationFromTZData(name, data)
}
