package compose

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// reader also checks the files that a file includes and extends.
type reader struct {
	in          Input
	checker     *checker
	vars        substitution
	done        map[string]bool
	parsed      map[string]*source // included and extended files, by path
	projectName string
	entries     expansion
	disk        disk
	// sources are the files that the user named, and dir is where their relative paths start.
	sources []*source
	dir     string
	uses    uses
}

// read reads and checks the files and their variables, without the library.
func (p *Project) read(in Input, vars substitution) (r *reader, err error) {
	p.disk = in.disk()
	p.disk.warn = p.note
	r = &reader{in: in, vars: vars, done: map[string]bool{}, parsed: map[string]*source{}, entries: expansion{}, disk: p.disk}
	if r.sources, r.dir, err = open(in); err != nil {
		return nil, err
	}
	if p.env, err = environment(in, p.disk); err != nil {
		return nil, err
	}
	r.in.Withheld = slices.DeleteFunc(slices.Clone(in.Withheld), func(name string) bool { _, set := p.env[name]; return set })
	p.checker = newChecker(r.text)
	p.checker.alone = in.Alone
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
	return r, r.entries.check(p.checker.bases)
}

// check checks a file. The files that it includes are relative to dir, those that it extends to base.
func (r *reader) check(s *source, dir, base string) error {
	r.checker.file(s)
	r.disk.decrypted.noteStackFile(s)
	for _, doc := range s.docs {
		r.uses.document(doc)
		if n := child(doc, "name"); n != nil {
			r.projectName = r.text(n.Value)
		}
		if err := r.included(child(doc, "include"), dir); err != nil {
			return err
		}
		services := child(doc, "services")
		if services == nil || services.Kind != yaml.MappingNode {
			continue
		}
		for i := 0; i+1 < len(services.Content); i += 2 {
			name, service := services.Content[i].Value, services.Content[i+1]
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

// labelFiles checks the encoding of a service's label files, which the library reads as they are.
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
			continue // the library reports it
		}
		text, err := Text(path, data)
		r.disk.staysEncrypted(path, data, "labels are never decrypted")
		if err == nil && !bytes.Equal(text, data) {
			err = fmt.Errorf("%s: begins with a byte-order mark or is in UTF-16: save it as UTF-8 without one", path)
		}
		if err != nil {
			return r.checker.errorAt("services."+service+".label_file", "%v", err)
		}
	}
	return nil
}

func (r *reader) included(list *yaml.Node, dir string) error {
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
		for _, p := range paths {
			path := absolute(dir, r.text(p.Value))
			s, err := r.open(path)
			if err != nil {
				return err
			}
			if s == nil {
				continue
			}
			if folder == "" {
				folder = filepath.Dir(path)
			}
			r.includedEnvFiles(entry, dir, folder)
			if err := r.check(s, folder, folder); err != nil {
				return err
			}
		}
	}
	return nil
}

// includedEnvFiles warns about encrypted files with the variables of an included file: the library reads them itself.
func (r *reader) includedEnvFiles(entry *yaml.Node, dir, folder string) {
	var paths []string
	for _, n := range listed(child(entry, "env_file")) {
		paths = append(paths, absolute(dir, r.text(n.Value)))
	}
	if paths == nil {
		paths = []string{filepath.Join(folder, ".env")}
	}
	for _, path := range paths {
		if data, err := r.disk.read(path); err == nil {
			r.disk.staysEncrypted(path, data, "files of include are never decrypted; use --env-file with "+r.disk.keysFlag)
		}
	}
}

// extended checks the service that another extends, in the same file or in another, of which it checks nothing else.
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
			return err // without an error, loading reports the problem if the file is needed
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
			r.noteEnvironment(n, base)
			if err := r.extended(in, other, n, base); err != nil {
				return err
			}
		}
	}
	return nil
}

// open reads an included file. It returns nil if the file is missing or was read before.
func (r *reader) open(path string) (*source, error) {
	if r.done[path] {
		return nil, nil
	}
	r.done[path] = true
	content, err := r.disk.read(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil // loading reports it
	}
	if err != nil {
		return nil, err
	}
	return parse(shown(r.in.Dir, path), content)
}

// parseOnce returns a Compose file that another one names, or nil if it cannot be read.
func (r *reader) parseOnce(path string) (*source, error) {
	if s := r.parsed[path]; s != nil {
		return s, nil
	}
	content, err := r.disk.read(path)
	if err != nil {
		return nil, onlyTooLarge(err)
	}
	r.parsed[path], err = parse(shown(r.in.Dir, path), content)
	return r.parsed[path], err
}

// text interpolates variables in a name.
func (r *reader) text(s string) string {
	if r.in.Verbatim {
		return s
	}
	if replaced, err := r.vars.replace(s); err == nil {
		return replaced
	}
	return s
}

// userPath returns the file that env_file, label_file, a secret or a config names. In these, ~ is the home directory.
func userPath(dir, path string) string {
	if home, err := os.UserHomeDir(); err == nil && strings.HasPrefix(path, "~") {
		return filepath.Join(home, path[1:])
	}
	return absolute(dir, path)
}

// absolute returns the file that include or extends names. In these, ~ is an ordinary character.
func absolute(dir, path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(dir, path)
}
