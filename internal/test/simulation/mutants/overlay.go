package mutants

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
)

// A binary contains each of its mutants' names between these two strings.
const (
	markerStart = "<mutant "
	markerEnd   = ">"
)

func marker(mutant string) string {
	return markerStart + mutant + markerEnd
}

// WriteOverlay applies the mutants to the repository at root, and writes the resulting files into dir. Both paths
// are absolute. It returns the file for the -overlay flag of go build.
func WriteOverlay(root string, mutants []Mutant, dir string) (string, error) {
	files, err := apply(root, mutants)
	if err != nil {
		return "", err
	}
	replace := map[string]string{}
	for file, text := range files {
		edited := filepath.Join(dir, file)
		if err := os.MkdirAll(filepath.Dir(edited), 0o755); err != nil {
			return "", err
		}
		if err := os.WriteFile(edited, []byte(text), 0o644); err != nil {
			return "", err
		}
		replace[filepath.Join(root, file)] = edited
	}
	data, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, data, 0o644)
}

// CheckBinary returns an error unless the binary contains all the named mutants. Switching on a mutant that is not
// in the binary has no effect, which would look like a bug that the simulation cannot find.
func CheckBinary(binary string, names ...string) error {
	data, err := os.ReadFile(binary)
	if err != nil {
		return err
	}
	for _, name := range names {
		if !bytes.Contains(data, []byte(marker(name))) {
			return fmt.Errorf("%s does not contain the mutant %s: check the name, build with `simulate build -mutants`, "+
				"and check that the simulation imports the edited package", binary, name)
		}
	}
	return nil
}
