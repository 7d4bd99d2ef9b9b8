package compose

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/shoal-cluster/shoal/cluster/lib/bounded"
)

const (
	// maxStackNodes limits the total number of YAML entries in all files of a stack. An entry counts once for
	// each time that it is used.
	maxStackNodes = 2 * maxNodes
	// maxObjectFiles limits the total size of the files of all secrets and configs. These files are not
	// parsed, so they use fewer resources than Compose files.
	maxObjectFiles = 256 << 20
	// commentBytesDivisor is the number of comment bytes in an env file that count as one byte toward the size
	// limit. Comments cost parsing time but no memory.
	commentBytesDivisor = 16
)

// budget computes the expanded size of a stack before the compose-go library expands it. Small files can
// expand to a huge size through variables, include, extends, env_file and label_file. The budget follows
// these references as the library does, and counts a part each time that it is used. It ignores all problems
// except size, because loading the stack reports them later.
type budget struct {
	in   Input
	disk disk
	env  map[string]string
	// open parses and caches a Compose file that another Compose file refers to; see reader.parseOnce.
	open        func(path string) (*source, error)
	used        extent
	objectFiles int
	ports       int // ports is the number of ports that port ranges expand to.

	// These maps are caches, because a stack may refer to the same file or service many times.
	bases    map[*source]map[string][]*yaml.Node // The inner map is keyed by service name.
	envFiles map[envFileKey]extent
	objects  map[string]int
}

// budgetScope is a group of Compose files that share the same variables: either the files on the command
// line, or the files of one include entry.
type budgetScope struct {
	env      map[string]string
	sizes    sizer
	extended map[*source]bool
	parents  []*source // parents are the files that include the files of this scope.
}

// definition is the definition of a service in one YAML document. Relative paths in the definition are
// resolved against dir.
type definition struct {
	file *source
	node *yaml.Node
	dir  string
}

// member is a key and value of a YAML mapping.
type member struct {
	name  string
	value *yaml.Node
}

type envFileKey struct {
	path        string
	interpreted bool
}

// checkSize returns an error if the stack is too large once it is expanded.
func (r *reader) checkSize(env map[string]string) error {
	b := &budget{
		in: r.in, disk: r.disk, env: env, open: r.parseOnce,
		bases: map[*source]map[string][]*yaml.Node{}, envFiles: map[envFileKey]extent{}, objects: map[string]int{},
	}
	b.disk.warn = nil // Do not warn about these files, because they may belong to services that are not deployed.
	scope := b.newScope(env, nil)
	for _, s := range r.sources {
		if err := b.file(s, r.dir, scope); err != nil {
			return err
		}
	}
	return nil
}

func (b *budget) newScope(env map[string]string, parents []*source) *budgetScope {
	added := func(value string) (n int) {
		if b.in.Verbatim || !strings.Contains(value, "$") {
			return 0
		}
		vars := silentSubstitution(nil)
		vars.semantics = b.in.Semantics
		vars.lookup = func(name string) (string, bool) {
			found, ok := env[name]
			n = min(n+len(found), maxExpanded+1)
			// The first byte of the value is enough to decide whether the variable or its default is used.
			return found[:min(len(found), 1)], ok
		}
		_, _ = vars.replace(value)
		return n
	}
	return &budgetScope{env: env, sizes: newSizer(added), extended: map[*source]bool{}, parents: parents}
}

// spend adds a part of a Compose file to the stack's total expanded size, and returns an error if a limit is
// exceeded. The "with" parameter names the cause of the expansion for the error message.
func (b *budget) spend(e extent, s *source, line int, with string) error {
	b.used = b.used.plus(e)
	const text = "%s: the stack has more than %s with %s: use large parts less often, or split the stack"
	switch {
	case b.used.entries > maxStackNodes:
		return fmt.Errorf(text, Pos{s.name, line}, fmt.Sprint(maxStackNodes, " entries"), with)
	case b.used.bytes > maxExpanded:
		return fmt.Errorf(text, Pos{s.name, line}, fmt.Sprint(maxExpanded>>20, " MiB"), with)
	}
	return nil
}

// text returns the value of a YAML node with its variables substituted. The node may be nil.
func (b *budget) text(n *yaml.Node, scope *budgetScope) string {
	switch {
	case n == nil:
		return ""
	case b.in.Verbatim:
		return n.Value
	}
	vars := silentSubstitution(func() map[string]string { return scope.env })
	vars.semantics = b.in.Semantics
	text, _ := vars.replace(n.Value)
	return text
}

// onlyTooLarge returns err if it reports that a file is too large, and nil otherwise.
func onlyTooLarge(err error) error {
	if errors.As(err, new(*bounded.TooLargeError)) {
		return err
	}
	return nil
}

// documents adds the YAML documents of a file to the stack's total size.
func (b *budget) documents(s *source, scope *budgetScope) error {
	for _, doc := range s.docs {
		if err := b.spend(scope.sizes.size(doc), s, doc.Line, "this file's aliases and variables, and all files that it includes or extends"); err != nil {
			return err
		}
	}
	return nil
}

// file adds a Compose file and all files that it refers to to the stack's total size. Relative paths are
// resolved against dir.
func (b *budget) file(s *source, dir string, scope *budgetScope) error {
	if err := b.documents(s, scope); err != nil {
		return err
	}
	for _, doc := range s.docs {
		for _, entry := range listEntries(child(doc, "include")) {
			if err := b.include(s, entry, dir, scope); err != nil {
				return err
			}
		}
		for _, service := range servicesAndJobs(doc) {
			if err := b.service(definition{s, service.value, dir}, scope); err != nil {
				return err
			}
		}
		for _, object := range slices.Concat(members(child(doc, "secrets")), members(child(doc, "configs"))) {
			if err := b.object(s, object.value, dir, scope); err != nil {
				return err
			}
		}
	}
	return nil
}

// servicesAndJobs returns the services and the jobs of a YAML document.
func servicesAndJobs(doc *yaml.Node) []member {
	return slices.Concat(members(child(doc, "services")), members(child(doc, "jobs")))
}

// members returns the entries of a YAML mapping, including the entries that it merges from other mappings.
func members(n *yaml.Node) (all []member) {
	if n == nil || n.Kind != yaml.MappingNode {
		return nil
	}
	for pair := range slices.Chunk(n.Content, 2) {
		if !isMergeKey(pair[0]) {
			all = append(all, member{pair[0].Value, follow(pair[1])})
			continue
		}
		for _, from := range listEntries(follow(pair[1])) {
			all = append(all, members(from)...)
		}
	}
	return all
}

// include adds an entry of the Compose include field to the stack's total size. The included files have their
// own variables.
func (b *budget) include(s *source, entry *yaml.Node, dir string, outer *budgetScope) error {
	paths := []*yaml.Node{entry}
	if entry.Kind == yaml.MappingNode {
		paths = listEntries(child(entry, "path"))
	}
	if len(paths) == 0 {
		return nil
	}
	folder := filepath.Dir(absolute(dir, b.text(paths[0], outer)))
	if given := b.text(child(entry, "project_directory"), outer); given != "" {
		folder = absolute(dir, given)
	}
	envFiles := b.paths(child(entry, "env_file"), dir, outer, absolute)
	if len(envFiles) == 0 {
		envFiles = []string{filepath.Join(folder, ".env")}
	}
	env, err := b.libraryVariables(s, entry.Line, envFiles, outer.env)
	if err != nil {
		return err
	}
	maps.Copy(env, outer.env)
	if err := b.spend(extent{bytes: len(env)}, s, entry.Line, "the variables of each included file"); err != nil {
		return err
	}
	scope := b.newScope(env, append(slices.Clip(outer.parents), s))
	for _, path := range paths {
		included, err := b.open(absolute(dir, b.text(path, outer)))
		if err != nil {
			return err
		}
		if included == nil || slices.Contains(scope.parents, included) {
			continue
		}
		if err := b.file(included, folder, scope); err != nil {
			return err
		}
	}
	return nil
}

// paths returns the file paths in a Compose field, which may hold a single path or a list.
func (b *budget) paths(field *yaml.Node, dir string, scope *budgetScope, resolve func(dir, path string) string) (all []string) {
	for _, n := range listEntries(field) {
		all = append(all, resolve(dir, b.text(n, scope)))
	}
	return all
}

// libraryVariables adds the given env files to the stack's total size and returns their variables. The
// compose-go library reads these files itself, without a size limit.
func (b *budget) libraryVariables(s *source, line int, paths []string, env map[string]string) (map[string]string, error) {
	values := map[string]string{}
	for _, path := range paths {
		data, err := b.disk.read(path)
		if err := cmp.Or(onlyTooLarge(err), expandVariables(path, data, firstOf(env), values)); err != nil {
			return nil, fmt.Errorf("%s: %w", Pos{s.name, line}, err)
		}
		if err := b.spend(variablesExtent(data, values), s, line, "each use of "+displayPath(b.in.Dir, path)); err != nil {
			return nil, err
		}
	}
	return values, nil
}

func variablesExtent(file []byte, values map[string]string) extent {
	e := extent{entries: len(values), bytes: len(file) / commentBytesDivisor}
	for name, value := range values {
		e.bytes += len(name) + len(value)
	}
	return e
}

// service adds everything that a service takes from other services and files to the stack's total size. The
// service's own text was already counted with its file.
func (b *budget) service(own definition, scope *budgetScope) error {
	seen := map[*yaml.Node]bool{}
	for todo := []definition{own}; len(todo) > 0; todo = todo[1:] {
		d := todo[0]
		if len(seen) > 0 {
			if err := b.spend(scope.sizes.size(d.node), d.file, d.node.Line, "each use of this service in extends"); err != nil {
				return err
			}
		}
		if seen[d.node] {
			continue
		}
		seen[d.node] = true
		b.ports += portsInRanges(d.node, func(text string) string { return b.text(&yaml.Node{Value: text}, scope) })
		if b.ports > maxNodes {
			return errTooManyEntries
		}
		for _, part := range append(listEntries(child(d.node, "pre_start")), d.node) {
			if err := b.variables(d.file, part, d.dir, scope); err != nil {
				return err
			}
		}
		bases, err := b.extendedBy(d, scope)
		if err != nil {
			return err
		}
		todo = append(todo, bases...)
	}
	return nil
}

// extendedBy returns the definitions of the service that d extends. Each YAML document in a file may contain
// one such definition.
func (b *budget) extendedBy(d definition, scope *budgetScope) (all []definition, err error) {
	extends := child(d.node, "extends")
	if extends == nil {
		return nil, nil
	}
	s, dir := d.file, d.dir
	if file := b.text(child(extends, "file"), scope); file != "" {
		path := absolute(dir, file)
		dir = filepath.Dir(path)
		if s, err = b.open(path); s == nil {
			return nil, err
		}
		if !scope.extended[s] {
			scope.extended[s] = true
			if err := b.documents(s, scope); err != nil {
				return nil, err
			}
		}
	}
	for _, n := range b.servicesOf(s)[b.text(cmp.Or(child(extends, "service"), extends), scope)] {
		all = append(all, definition{s, n, dir})
	}
	return all, nil
}

// servicesOf returns the services of all documents of a file, by name.
func (b *budget) servicesOf(s *source) map[string][]*yaml.Node {
	if known, ok := b.bases[s]; ok {
		return known
	}
	byName := map[string][]*yaml.Node{}
	for _, doc := range s.docs {
		for _, service := range servicesAndJobs(doc) {
			byName[service.name] = append(byName[service.name], service.value)
		}
	}
	b.bases[s] = byName
	return byName
}

// variables adds a service's environment variables, env files and label files to the stack's total size.
func (b *budget) variables(s *source, n *yaml.Node, dir string, scope *budgetScope) error {
	if _, err := b.libraryVariables(s, n.Line, b.paths(child(n, "label_file"), dir, scope, userPath), nil); err != nil {
		return err
	}
	for _, entry := range listEntries(child(n, "env_file")) {
		key := envFileKey{
			path:        userPath(dir, b.text(cmp.Or(child(entry, "path"), entry), scope)),
			interpreted: (entry.Kind == yaml.MappingNode || b.in.Semantics == ComposeSemantics) && b.text(child(entry, "format"), scope) != "raw",
		}
		if err := b.spend(b.envFile(key), s, entry.Line, "each use of "+displayPath(b.in.Dir, unpacked(key.path))); err != nil {
			return err
		}
	}
	passed := extent{bytes: b.passedBytes(child(n, "environment"), scope)}
	return b.spend(passed, s, n.Line, "the variables that services take from the environment")
}

// passedBytes returns the total size of the variables that an environment field lists without a value, and
// that are therefore taken from the caller's environment.
func (b *budget) passedBytes(field *yaml.Node, scope *budgetScope) (n int) {
	add := func(name string) { n = min(n+len(cmp.Or(b.env[name], scope.env[name])), maxExpanded+1) }
	if field != nil && field.Kind == yaml.SequenceNode {
		for _, entry := range listEntries(field) {
			add(strings.TrimSuffix(b.text(entry, scope), "="))
		}
	}
	for name, value := range mappingEntries(field) {
		switch {
		case name == "<<":
			for _, from := range listEntries(value) {
				n = min(n+b.passedBytes(from, scope), maxExpanded+1)
			}
		case !hasYAMLValue(value):
			add(name)
		}
	}
	return n
}

// envFile returns the size of the variables that a service gets from a file listed in env_file.
func (b *budget) envFile(key envFileKey) extent {
	if known, ok := b.envFiles[key]; ok {
		return known
	}
	if b.disk.isStream(key.path) {
		return extent{} // A pipe can be read only once, so its content must be left for loading the service.
	}
	data, _, _ := b.disk.readText(key.path)
	values := map[string]string{}
	if key.interpreted {
		_ = expandVariables(key.path, data, firstOf(b.env), values) // An error here is reported later if the service is deployed.
	} else {
		for line := range strings.Lines(string(data)) {
			if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
				name, value, _ := strings.Cut(line, "=")
				values[name] = cmp.Or(value, b.env[name])
			}
		}
	}
	b.envFiles[key] = variablesExtent(data, values)
	return b.envFiles[key]
}

// object adds the data of a secret or config to the stack's total size.
func (b *budget) object(s *source, n *yaml.Node, dir string, scope *budgetScope) error {
	if file := b.text(child(n, "file"), scope); file != "" {
		path := userPath(dir, file)
		if _, ok := b.objects[path]; !ok {
			b.objects[path] = b.disk.size(path)
		}
		b.objectFiles += b.objects[path]
		if b.objectFiles > maxObjectFiles {
			return fmt.Errorf("%s: the files of all secrets and configs have more than %d MiB: split the stack", Pos{s.name, n.Line}, maxObjectFiles>>20)
		}
	}
	name := b.text(child(n, "environment"), scope)
	return b.spend(extent{bytes: len(cmp.Or(b.env[name], scope.env[name]))}, s, n.Line, "the variables that secrets and configs take from the environment")
}
