package main

import (
	"cmp"
	"debug/buildinfo"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

// sbom is a software bill of materials in the format CycloneDX 1.5.
type sbom struct {
	Format      string      `json:"bomFormat"`
	SpecVersion string      `json:"specVersion"`
	Version     int         `json:"version"`
	Metadata    metadata    `json:"metadata"`
	Components  []component `json:"components"`
}

type metadata struct {
	Timestamp time.Time `json:"timestamp"`
	Component component `json:"component"`
}

type component struct {
	Type       string `json:"type"`
	Name       string `json:"name"`
	Version    string `json:"version"`
	PackageURL string `json:"purl,omitempty"`
	Hashes     []hash `json:"hashes,omitempty"`
}

type hash struct {
	Algorithm string `json:"alg"`
	Content   string `json:"content"`
}

// writeSBOM lists the modules that the linker has recorded in a binary. go.mod also has those of tests and other platforms.
func (b builder) writeSBOM(p release.Platform, binary string, info *buildinfo.BuildInfo) error {
	sum, err := release.Checksum(binary)
	if err != nil {
		return err
	}
	program := component{Type: "application", Name: "shoal", Version: b.version, Hashes: []hash{{"SHA-256", sum}}}
	document := sbom{
		Format:      "CycloneDX",
		SpecVersion: "1.5",
		Version:     1,
		Metadata:    metadata{Timestamp: b.time, Component: program},
		Components:  libraries(info),
	}
	text, err := json.MarshalIndent(document, "", "  ")
	if err != nil {
		return err
	}
	name := fmt.Sprintf("shoal-%s-%s-%s.sbom.json", b.version, p.OS, p.Arch)
	return os.WriteFile(filepath.Join(b.out, name), append(text, '\n'), 0o644)
}

func libraries(info *buildinfo.BuildInfo) []component {
	all := []component{goModule("stdlib", strings.TrimPrefix(info.GoVersion, "go"))}
	for _, module := range info.Deps {
		module = cmp.Or(module.Replace, module)
		all = append(all, goModule(module.Path, module.Version))
	}
	return all
}

func goModule(path, version string) component {
	url := "pkg:golang/" + path + "@" + strings.ReplaceAll(version, "+", "%2B")
	return component{Type: "library", Name: path, Version: version, PackageURL: url}
}
