package main

import (
	"bytes"
	"cmp"
	"os"
	"path/filepath"
	"text/template"

	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

const formulaFile = "shoal.rb"

// besideFormula is the base URL of a release without an address. Ruby expands it to the formula's directory.
const besideFormula = "file://#{__dir__}"

// formulaArchive is the download for one processor.
type formulaArchive struct {
	CPU, URL, SHA256 string
}

// writeFormula writes the Homebrew formula, unless Homebrew supports none of the platforms.
func (b builder) writeFormula() error {
	systems := map[string][]formulaArchive{}
	for _, p := range b.platforms {
		system := map[string]string{"darwin": "macos", "linux": "linux"}[p.OS]
		cpu := map[string]string{"amd64": "intel", "arm64": "arm"}[p.Arch]
		if system == "" || cpu == "" {
			continue
		}
		sum, err := release.Checksum(b.path(p, release.Archive))
		if err != nil {
			return err
		}
		url := cmp.Or(b.url, besideFormula) + "/" + release.FileName(b.version, p, release.Archive)
		systems[system] = append(systems[system], formulaArchive{CPU: cpu, URL: url, SHA256: sum})
	}
	if len(systems) == 0 {
		return nil
	}
	formula, err := template.ParseFiles("packaging/shoal.rb.tmpl")
	if err != nil {
		return err
	}
	var text bytes.Buffer
	if err := formula.Execute(&text, map[string]any{"Version": b.version, "URL": b.url, "Systems": systems}); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(b.out, formulaFile), text.Bytes(), 0o644)
}
