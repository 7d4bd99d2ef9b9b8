package compose

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/shoal-cluster/shoal/cluster/lib/userfile"
)

// An included project has its own variables: those of its env files, unless the including project sets them, too. The
// compose-go library reads these files itself, and this package must come to the same values.

// includedVariables returns the variables that the files of an include entry have in addition to the project's. The
// paths of the entry are relative to dir, and folder is the directory of the included project.
func (r *reader) includedVariables(entry *yaml.Node, dir, folder string) map[string]string {
	var paths []string
	for _, n := range listEntries(child(entry, "env_file")) {
		paths = append(paths, absolute(dir, r.text(n.Value)))
	}
	if paths == nil {
		paths = []string{filepath.Join(folder, ".env")}
	}
	if s := r.disk.inputs; s != nil {
		s.includedEnvFiles = append(s.includedEnvFiles, paths...)
	}
	values := map[string]string{}
	for _, path := range paths {
		data, err := r.disk.read(path)
		if err != nil {
			continue // The library reports a file that must exist.
		}
		r.disk.staysEncrypted(path, data, "env files of an include entry are never decrypted; use --env-file with "+r.disk.keysFlag)
		meant := maps.Clone(values)
		_ = expandVariables(path, data, r.lookup, values) // The budget has checked the size.
		if text, err := userfile.Text(path, data); err == nil {
			_ = expandVariables(path, withLineFeeds(text), r.lookup, meant)
			r.warnOfLostVariables(path, meant, values)
		}
	}
	maps.Copy(values, r.included)
	return values
}

// warnOfLostVariables warns if the library does not read an env file as this package would read the project's own.
func (r *reader) warnOfLostVariables(path string, meant, read map[string]string) {
	var lost []string
	for _, name := range slices.Sorted(maps.Keys(meant)) {
		if value, ok := read[name]; !ok || value != meant[name] {
			lost = append(lost, name)
		}
	}
	if len(lost) > maxLineWarnings {
		lost = append(lost[:maxLineWarnings], "...")
	}
	if len(lost) > 0 {
		r.disk.warn(fmt.Sprintf("%s: the included project does not get the values of %s: save the file as UTF-8 with LF or CRLF line endings",
			displayPath(r.in.Dir, path), strings.Join(lost, ", ")))
	}
}

// lookup returns the value that a variable has in the file that is being checked.
func (r *reader) lookup(name string) (string, bool) {
	if value, ok := r.vars.lookup(name); ok {
		return value, true
	}
	value, ok := r.included[name]
	return value, ok
}

// noteObjectVariables records the variables of an included document for its secrets and configs.
func (r *reader) noteObjectVariables(doc *yaml.Node) {
	if len(r.included) == 0 {
		return
	}
	for _, section := range []string{"secrets", "configs"} {
		for _, object := range members(child(doc, section)) {
			r.objectVariables[section+"."+object.name] = r.included
		}
	}
}

// objectVariable returns the value of a variable for the secret or config with a field path such as secrets.password.
func (p *Project) objectVariable(path, name string) (string, bool) {
	return firstOf(p.env, p.objectVariables[path])(name)
}
