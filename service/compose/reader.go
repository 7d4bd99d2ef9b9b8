package compose

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/shoal-cluster/shoal/cluster/lib/userfile"
)

// reader checks Compose files, together with the files that they include and extend.
type reader struct {
	in          Input
	checker     *checker
	vars        substitution
	done        map[string]bool
	parsed      map[string]*source // Included and extended Compose files, keyed by path.
	projectName string
	entries     expansion
	disk        disk
	// sources are the Compose files that the user named, and dir is the base directory of the relative paths in them.
	sources []*source
	dir     string
	uses    uses
	// included holds the variables that the file which is being checked has because it is included.
	included map[string]string
	// objectVariables is Project.objectVariables.
	objectVariables map[string]map[string]string
}

// read reads and checks the Compose files and their variables, without using the compose-go loader. The input must
// come from Input.discovered.
func (p *Project) read(in Input, vars substitution) (r *reader, err error) {
	found := in.Discovery
	p.discovery, p.disk = found, found.disk
	p.disk.warn = p.note
	r = &reader{in: in, vars: vars, done: map[string]bool{}, parsed: map[string]*source{}, entries: expansion{}, disk: p.disk}
	p.objectVariables = map[string]map[string]string{}
	r.objectVariables = p.objectVariables
	r.sources, r.dir = found.sources, found.Dir
	p.Warnings = slices.Clone(found.warnings)
	p.env = maps.Clone(found.env)
	p.disk.inputs.connect(in)
	if err := p.disk.inputs.setVariables(p); err != nil {
		return nil, err
	}
	r.fetchVariables()
	if in.Semantics == ComposeSemantics {
		p.env[projectNameVariable] = in.Name
	}
	r.in.Withheld = slices.DeleteFunc(slices.Clone(in.Withheld), func(name string) bool { _, set := p.env[name]; return set })
	p.checker = newChecker(in.Semantics, r.text)
	p.checker.alone, p.checker.adapted = in.Alone, r.sources
	r.checker = p.checker
	if err := r.checkSize(p.env); err != nil {
		return nil, err
	}
	for _, s := range r.sources {
		p.Warnings = append(p.Warnings, s.warnings...)
		if err := r.check(s, r.dir, r.dir); err != nil {
			return nil, err
		}
		p.checker.noteLists(s)
	}
	r.useVariables()
	p.disk.inputs.noteSecretOnly(r.uses.all)
	p.checker.markJobFindings()
	return r, r.entries.check(p.checker.bases)
}

// fetchVariables gets the stack's variables that the named Compose files use, before anything is interpolated.
func (r *reader) fetchVariables() {
	if r.disk.inputs == nil {
		return
	}
	var named uses
	for _, s := range r.sources {
		for _, doc := range s.docs {
			named.document(doc)
		}
	}
	r.disk.inputs.use(named.takeNeeded()...)
}

// useVariables gets the stack's variables that were found in the files since the last call.
func (r *reader) useVariables() { r.disk.inputs.use(r.uses.takeNeeded()...) }

// check checks one Compose file. The paths of included files are relative to dir, and the paths of extended
// files are relative to base.
func (r *reader) check(s *source, dir, base string) error {
	r.checker.file(s)
	r.disk.decrypted.noteStackFile(s)
	for _, doc := range s.docs {
		r.uses.document(doc)
		r.useVariables()
		if n := child(doc, "name"); n != nil {
			r.projectName = r.text(n.Value)
		}
		if err := r.includes(child(doc, "include"), dir); err != nil {
			return err
		}
		r.noteObjectVariables(doc)
		for _, m := range servicesAndJobs(doc) {
			name, service := m.name, m.value
			r.entries.add(name, service, r.text)
			r.noteEnvironment(service, base)
			if err := r.extended(s, name, service, base); err != nil {
				return err
			}
			if err := r.labelFiles(name, service, base); err != nil {
				return err
			}
		}
	}
	return nil
}

// labelFiles checks the text encoding of a service's label files, because the compose-go library reads them
// without converting the encoding.
func (r *reader) labelFiles(service string, n *yaml.Node, base string) error {
	files := child(follow(n), "label_file")
	if files == nil {
		return nil
	}
	list := []*yaml.Node{files}
	if files.Kind == yaml.SequenceNode {
		list = files.Content
	}
	for _, file := range list {
		path := r.text(follow(file).Value)
		if !filepath.IsAbs(path) {
			path = filepath.Join(base, path)
		}
		data, err := r.disk.read(path)
		if err != nil {
			continue // The compose-go library reports the read error later.
		}
		text, err := userfile.Text(path, data)
		r.disk.staysEncrypted(path, data, "label files are never decrypted")
		if err == nil && !bytes.Equal(text, data) {
			err = fmt.Errorf("%s: the file begins with a byte-order mark or is in UTF-16: save it as UTF-8 without a byte-order mark", path)
		}
		if err != nil {
			return r.checker.errorAt("services."+service+".label_file", "%v", err)
		}
	}
	return nil
}

func (r *reader) includes(list *yaml.Node, dir string) error {
	if list == nil || list.Kind != yaml.SequenceNode {
		return nil
	}
	for _, entry := range list.Content {
		entry = follow(entry)
		paths, folder := []*yaml.Node{entry}, ""
		if entry.Kind == yaml.MappingNode {
			paths = nil
			if p := child(entry, "path"); p != nil {
				paths = []*yaml.Node{p}
				if p.Kind == yaml.SequenceNode {
					paths = p.Content
				}
			}
			if p := child(entry, "project_directory"); p != nil {
				folder = absolute(dir, r.text(p.Value))
			}
		}
		var files []string
		for _, p := range paths {
			files = append(files, absolute(dir, r.text(p.Value)))
		}
		if len(files) == 0 {
			continue
		}
		folder = cmp.Or(folder, filepath.Dir(files[0]))
		if err := r.checkIncluded(files, folder, r.includedVariables(entry, dir, folder)); err != nil {
			return err
		}
	}
	return nil
}

// checkIncluded checks the files of one include entry, with their own variables.
func (r *reader) checkIncluded(paths []string, folder string, variables map[string]string) error {
	outer := r.included
	r.included = variables
	defer func() { r.included = outer }()
	for _, path := range paths {
		s, err := r.open(path)
		if err == nil && s != nil {
			err = r.check(s, folder, folder)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// extended checks the base service that a service extends. The base service may be in the same Compose file
// or in another file. The rest of that other file is not checked.
func (r *reader) extended(in *source, service string, n *yaml.Node, base string) error {
	extends := child(n, "extends")
	if extends == nil {
		return nil
	}
	name, file := extends, child(extends, "file")
	if extends.Kind == yaml.MappingNode {
		name = child(extends, "service")
	}
	if name == nil || name.Kind != yaml.ScalarNode {
		return nil
	}
	other := r.text(name.Value)
	r.checker.bases[service] = append(r.checker.bases[service], other)
	if file != nil {
		path := absolute(base, r.text(file.Value))
		var err error
		if in, err = r.parseOnce(path); in == nil {
			return err // If err is nil, the loader reports the unreadable file later, in case the file is needed.
		}
		base = filepath.Dir(path)
	}
	key := in.name + "#" + other
	if r.done[key] {
		return nil
	}
	r.done[key] = true
	r.checker.service(in, other)
	r.disk.decrypted.noteStackFile(in)
	for _, doc := range in.docs {
		if n := child(child(doc, "services"), other); n != nil {
			r.uses.node(n)
			r.useVariables()
			r.noteEnvironment(n, base)
			if err := r.extended(in, other, n, base); err != nil {
				return err
			}
		}
	}
	return nil
}

// open reads an included Compose file. It returns nil if the file is missing or was already read.
func (r *reader) open(path string) (*source, error) {
	if r.done[path] {
		return nil, nil
	}
	r.done[path] = true
	content, err := r.disk.read(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil // The loader reports the missing file later.
	}
	if err != nil {
		return nil, err
	}
	return parseYAML(displayPath(r.in.Dir, path), content)
}

// parseOnce parses and caches a Compose file that another Compose file refers to. It returns nil if the file
// cannot be read.
func (r *reader) parseOnce(path string) (*source, error) {
	if s := r.parsed[path]; s != nil {
		return s, nil
	}
	content, err := r.disk.read(path)
	if err != nil {
		return nil, onlyTooLarge(err)
	}
	r.parsed[path], err = parseYAML(displayPath(r.in.Dir, path), content)
	return r.parsed[path], err
}

// text interpolates variables in a name.
func (r *reader) text(s string) string {
	if r.in.Verbatim {
		return s
	}
	vars := r.vars
	vars.lookup = r.lookup
	if replaced, err := vars.replace(s); err == nil {
		return replaced
	}
	return s
}

// userPath resolves the path given by env_file, label_file, a secret or a config. In these fields, ~ means
// the home directory.
func userPath(dir, path string) string {
	if home, err := os.UserHomeDir(); err == nil && strings.HasPrefix(path, "~") {
		return filepath.Join(home, path[1:])
	}
	return absolute(dir, path)
}

// absolute resolves the path given by include or extends. In these fields, ~ is an ordinary character.
func absolute(dir, path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(dir, path)
}
