package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	cdx "github.com/CycloneDX/cyclonedx-go"
)

// sbom lists the modules that the linker recorded in a binary, and the packages of the console in it, in the CycloneDX format.
func (r *release) sbom(t target, b binary) ([]byte, error) {
	program := component(b.info.Main.Path, b.info.Main.Version)
	program.Type = cdx.ComponentTypeApplication
	program.Licenses = &cdx.Licenses{{License: &cdx.License{ID: "Apache-2.0"}}}
	program.Hashes = &[]cdx.Hash{{Algorithm: cdx.HashAlgoSHA256, Value: fmt.Sprintf("%x", sha256.Sum256(b.data))}}
	program.Properties = &[]cdx.Property{{Name: "waystation:platform", Value: t.String()}}

	modules := []cdx.Component{component("stdlib", strings.TrimPrefix(b.info.GoVersion, "go"))}
	for _, m := range b.info.Deps {
		c := component(m.Path, m.Version)
		c.Properties = &[]cdx.Property{{Name: "waystation:go.sum", Value: m.Sum}} // a hash of a file tree, which CycloneDX has no name for
		modules = append(modules, c)
	}
	packages, err := r.consolePackages()
	if err != nil {
		return nil, fmt.Errorf("list the console's packages: %w", err)
	}
	modules = append(modules, packages...)
	refs := make([]string, len(modules))
	for i := range modules {
		refs[i] = modules[i].BOMRef
	}

	bom := cdx.NewBOM()
	bom.SerialNumber = serialNumber(b.data)
	bom.Metadata = &cdx.Metadata{Timestamp: r.time.Format(time.RFC3339), Component: &program}
	bom.Components = &modules
	bom.Dependencies = &[]cdx.Dependency{{Ref: program.BOMRef, Dependencies: &refs}}
	var out bytes.Buffer
	err = cdx.NewBOMEncoder(&out, cdx.BOMFileFormatJSON).SetPretty(true).EncodeVersion(bom, cdx.SpecVersion1_6)
	return out.Bytes(), err
}

// consolePackages returns the npm packages that the console's build may bundle: those in its lock file that are not only for development.
func (r *release) consolePackages() (list []cdx.Component, _ error) {
	data, err := os.ReadFile(filepath.Join(r.root, "console", "package-lock.json"))
	if err != nil {
		return nil, err
	}
	var lock struct {
		Packages map[string]struct {
			Version, License, Integrity string
			Dev                         bool
		}
	}
	if err := json.Unmarshal(data, &lock); err != nil {
		return nil, err
	}
	for _, path := range slices.Sorted(maps.Keys(lock.Packages)) {
		p, folders := lock.Packages[path], strings.Split(path, "node_modules/")
		if p.Dev || path == "" { // the empty path is the console itself
			continue
		}
		name := folders[len(folders)-1]
		url := "pkg:npm/" + strings.ReplaceAll(name, "@", "%40") + "@" + p.Version
		c := cdx.Component{BOMRef: url, Type: cdx.ComponentTypeLibrary, Name: name, Version: p.Version, PackageURL: url}
		c.Properties = &[]cdx.Property{{Name: "waystation:npm.integrity", Value: p.Integrity}}
		if p.License != "" {
			c.Licenses = &cdx.Licenses{{Expression: p.License}}
		}
		list = append(list, c)
	}
	return list, nil
}

func component(path, version string) cdx.Component {
	url := "pkg:golang/" + path + "@" + strings.ReplaceAll(version, "+", "%2B")
	return cdx.Component{BOMRef: url, Type: cdx.ComponentTypeLibrary, Name: path, Version: version, PackageURL: url}
}

// serialNumber derives a UUID of version 8 from the binary. A random one would differ with each build.
func serialNumber(data []byte) string {
	h := sha256.Sum256(data)
	h[6], h[8] = h[6]&0x0f|0x80, h[8]&0x3f|0x80
	return fmt.Sprintf("urn:uuid:%x-%x-%x-%x-%x", h[:4], h[4:6], h[6:8], h[8:10], h[10:16])
}
