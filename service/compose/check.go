package compose

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/cluster/lib/nearest"
)

// finding is a problem with a field or value of a Compose file.
type finding struct {
	pos     Pos
	path    string
	support Support
	note    string
	says    string // describes a problem with a value; if set, it is shown instead of the general note about the Compose field
	// isUnknown is true if Compose has no such field.
	isUnknown bool
	isInJob   bool // isInJob is true if the file has the field under jobs, although path begins with services.
}

func (f finding) String() string {
	if f.isInJob {
		f.path = asJobPath(f.path)
	}
	if f.says != "" {
		return strings.Replace(fmt.Sprintf("%s: %s: %s", f.pos, f.path, f.says), ": : ", ": ", 1)
	}
	if f.isUnknown {
		return fmt.Sprintf("%s: %s: %s", f.pos, f.path, f.note)
	}
	verb := "ignored"
	if f.support == Refused {
		verb = "not supported"
	}
	return fmt.Sprintf("%s: %s is %s: %s", f.pos, f.path, verb, f.note)
}

// service returns the name of the service that the finding is about, or "" if the finding is not about a service.
func (f finding) service() string {
	rest, ok := strings.CutPrefix(f.path, "services.")
	if !ok {
		return ""
	}
	name, _, _ := strings.Cut(rest, ".")
	return name
}

// checker validates Compose files against the table of supported fields, and records the file and line of
// every field.
type checker struct {
	semantics Semantics
	table     table
	places    map[string]Pos
	findings  []finding
	// longEnvFiles maps each service to its env_file entries that use the long syntax. bases maps each
	// service to the services that it extends, whose env files it inherits.
	longEnvFiles, bases map[string][]string
	text                func(string) string // interpolates variables
	// hosts maps each extra_hosts field path to its entries in file order, because compose-go does not
	// preserve the order.
	hosts map[string][]string
	// mounts holds the mounts as they are written in the Compose file, keyed by the service's field path and
	// the cleaned mount target.
	mounts map[string]writtenMount
	// cpus maps field paths to CPU amounts as they are written in the Compose file, because compose-go reads
	// them as inexact 32-bit floats.
	cpus map[string]string
	// merged maps the field path of a list to whether several Compose files contribute entries to that list.
	merged  map[string]bool
	jobs    map[string]bool // the names in the top-level field jobs
	adapted []*source       // the files that pass the adapter before the library reads them
	alone   bool            // true if no local files may be read; see Input.Alone
}

func newChecker(semantics Semantics, text func(string) string) *checker {
	return &checker{
		semantics: semantics,
		table:     newTable(fieldsFor(semantics)), places: map[string]Pos{}, hosts: map[string][]string{},
		longEnvFiles: map[string][]string{}, bases: map[string][]string{}, text: text,
		mounts: map[string]writtenMount{}, cpus: map[string]string{}, merged: map[string]bool{}, jobs: map[string]bool{},
	}
}

// file checks a whole Compose file. If several files set the same field, the position in the later file is
// the one that is recorded.
func (c *checker) file(s *source) {
	for _, doc := range s.docs {
		if top := follow(doc.Content[0]); top.Kind == yaml.SequenceNode || top.Kind == yaml.ScalarNode && top.Tag != "!!null" {
			c.addValueFinding(s, top, "", Refused, "the top level of the Compose file must be a mapping that begins with a field name, such as services:")
		}
		c.walk(s, doc, "", "")
	}
}

// writtenMount holds the details of a mount that are in the Compose file but that compose-go does not report.
type writtenMount struct {
	where  string // field path of the mount in the Compose file
	target string // the target as written, because compose-go strips a trailing slash
	bind   bool   // true if the mount has bind options, which the service spec keeps even if they are empty
}

// noteLists records which volumes and ports lists are merged from several Compose files on the command line.
// A list counts as merged as soon as a later file contains the same service, even without that list.
func (c *checker) noteLists(s *source) {
	for _, doc := range s.docs {
		services := child(doc, "services")
		if services == nil || services.Kind != yaml.MappingNode {
			continue
		}
		for i := 0; i+1 < len(services.Content); i += 2 {
			for _, list := range []string{"volumes", "ports"} {
				path := "services." + services.Content[i].Value + "." + list
				if _, before := c.merged[path]; before {
					c.merged[path] = true
				} else if child(services.Content[i+1], list) != nil {
					c.merged[path] = false
				}
			}
		}
	}
}

// service checks a single service in a Compose file that is referenced through extends.
func (c *checker) service(s *source, name string) {
	for _, doc := range s.docs {
		if n := child(child(doc, "services"), name); n != nil {
			c.walk(s, n, "services."+name, "services.*")
		}
	}
}

// walk checks all fields below a YAML node. It follows aliases, and treats mappings merged with "<<" as if
// they were written in place.
func (c *checker) walk(s *source, n *yaml.Node, path, pattern string) {
	n = follow(n)
	switch n.Kind {
	case yaml.DocumentNode:
		for _, child := range n.Content {
			c.walk(s, child, path, pattern)
		}
	case yaml.SequenceNode:
		c.entries(s, n, path, pattern)
		for i, child := range n.Content {
			p := path + "[" + strconv.Itoa(i) + "]"
			c.places[p] = Pos{s.name, child.Line}
			c.walk(s, child, p, pattern+"[]")
		}
	case yaml.MappingNode:
		c.keys(s, n, path)
		for i := 0; i+1 < len(n.Content); i += 2 {
			key, value := n.Content[i], n.Content[i+1]
			switch pattern {
			case "services.*.environment":
				c.variable(s, key, join(path, key.Value), key.Value)
			case "services.*.labels":
				c.label(s, key, join(path, key.Value), key.Value)
			}
			if isMergeKey(key) {
				c.mergedMap(s, value, path, pattern)
				continue
			}
			if c.entry(s, key, value, path, pattern) {
				c.walk(s, value, c.childPath(path, key.Value), c.step(pattern, key.Value))
			}
		}
	}
}

func (c *checker) mergedMap(s *source, n *yaml.Node, path, pattern string) {
	list := []*yaml.Node{n}
	if follow(n).Kind == yaml.SequenceNode {
		list = follow(n).Content
	}
	for _, child := range list {
		if follow(child).Kind != yaml.MappingNode {
			c.addValueFinding(s, child, path, Refused, "the value of the merge key << must be a mapping or a list of mappings")
		}
		c.walk(s, child, path, pattern)
	}
}

func (c *checker) step(pattern, key string) string { return c.table.step(pattern, key) }

// entry checks one key and value of a YAML mapping, and reports whether the nested entries must be checked too.
func (c *checker) entry(s *source, key, value *yaml.Node, path, pattern string) bool {
	p, q := c.childPath(path, key.Value), c.step(pattern, key.Value)
	pos := Pos{s.name, key.Line}
	if value.Tag == "!reset" { // !reset removes the value that an earlier Compose file set.
		return false
	}
	c.places[p] = pos
	if c.table.named[pattern] {
		return c.table.parent[q]
	}
	if pairs[strings.TrimSuffix(pattern, "[]")] != "" {
		return false // The user chooses these keys, so they are not checked as field names.
	}
	if strings.HasPrefix(key.Value, "x-") {
		return false
	}
	if q == "services.*.triggers" && c.isJobPath(p) {
		c.triggers(s, value, p)
		return false
	}
	c.unquotedValues(s, value, p, q)
	switch q {
	case "services.*.env_file[].path":
		service := finding{path: p}.service()
		c.longEnvFiles[service] = append(c.longEnvFiles[service], c.text(follow(value).Value))
	case "services.*.deploy.resources.limits.cpus", "services.*.deploy.resources.reservations.cpus":
		c.cpus[p] = c.text(follow(value).Value)
	case "services.*.secrets[].mode", "services.*.configs[].mode":
		c.mode(s, follow(value), p)
	case "services.*.extra_hosts":
		list := follow(value)
		if list.Kind == yaml.MappingNode { // A mapping has no order, so Docker sorts the hosts by name.
			var names []string
			for i := 0; i < len(list.Content); i += 2 {
				names = append(names, list.Content[i].Value+":")
			}
			slices.Sort(names)
			c.hosts[p] = append(c.hosts[p], names...)
			break
		}
		for _, line := range list.Content {
			c.hosts[p] = append(c.hosts[p], c.text(follow(line).Value))
		}
	}
	if list, field := cutLast(q); slices.Contains(gpuRequests, list) {
		c.gpu(s, value, p, field)
	}
	if instead, ok := localFileFields[q]; ok && c.alone && !hasNoEffect(value) {
		c.addValueFinding(s, key, p, Refused, "this stack cannot refer to other files: %s", instead)
		return false
	}
	field, known := c.table.field[q]
	switch {
	case !known:
		c.findings = append(c.findings, finding{pos: pos, path: p, support: Refused, note: "there is no such field" + c.suggest(q), isUnknown: true})
		return false
	case field.Support != Honored:
		if !hasNoEffect(value) && !c.makesSidecar(q, follow(value).Value) && !c.hasOnlyRestrictions(q, value) {
			c.findings = append(c.findings, finding{pos: pos, path: p, support: field.Support, note: field.Note})
		}
		return false
	}
	return c.table.parent[q] || pairs[q] != "" || slices.Contains(setFields, q) || q == "services.*.volumes"
}

// hasNoEffect reports whether a YAML value has no effect, such as "privileged: false".
func hasNoEffect(n *yaml.Node) bool {
	n = follow(n)
	switch n.Kind {
	case yaml.ScalarNode:
		return n.Value == "" || n.Tag == "!!null" || n.Value == "false"
	case yaml.MappingNode, yaml.SequenceNode:
		return len(n.Content) == 0
	}
	return false
}

// suggest returns a hint that names the most similar valid field, or "" if no field is similar.
func (c *checker) suggest(pattern string) string {
	parent, key := cutLast(pattern)
	var siblings []string
	for _, f := range Fields {
		if before, last := cutLast(f.Path); before == parent {
			siblings = append(siblings, last)
		}
	}
	best := nearest.Word(key, siblings)
	if best == "" {
		return ""
	}
	return "; did you mean " + best + "?"
}

// at returns the file and line of a field. If the field has no recorded position, at returns the position of
// its nearest parent.
func (c *checker) at(path string) Pos {
	for path != "" {
		if pos, ok := c.places[path]; ok {
			return pos
		}
		i := strings.LastIndexAny(path, ".[")
		if i < 0 {
			break
		}
		path = path[:i]
	}
	return Pos{}
}

// errorAt returns an error that is prefixed with the file, line and path of a field.
func (c *checker) errorAt(path, text string, args ...any) error {
	msg := fmt.Sprintf(text, args...)
	pos := c.at(path)
	if c.isJobPath(path) {
		path = asJobPath(path)
	}
	if pos.File != "" {
		return fmt.Errorf("%s: %s: %s", pos, path, msg)
	}
	return fmt.Errorf("%s: %s", path, msg)
}

// refuses reports whether the checker has recorded an error for the given file and line.
func (c *checker) refuses(pos Pos) bool {
	return slices.ContainsFunc(c.findings, func(f finding) bool { return f.support == Refused && f.pos == pos })
}

// locate adds the file and line to an error from compose-go, if the error message names a field of the Compose file.
func (c *checker) locate(err error) (Pos, error) {
	text := rewordLibraryError(err.Error())
	if text != err.Error() {
		err = errors.New(text)
	}
	// compose-go writes list indexes as command.1 or volumes.[0], but the recorded positions use command[1]
	// and volumes[0].
	plain := listIndex().ReplaceAllString(err.Error(), "[$1]")
	words := strings.FieldsFunc(plain, func(r rune) bool { return strings.ContainsRune(" \t\n'\"`,:()", r) })
	slices.SortStableFunc(words, func(a, b string) int { return len(b) - len(a) })
	for _, word := range words {
		word = strings.Trim(word, ".")
		if name, isJob := strings.CutPrefix(word, jobsField+"."); isJob {
			word = "services." + name
		}
		section, _, inside := strings.Cut(word, ".")
		if !inside || !slices.Contains(sections, section) {
			continue
		}
		if pos := c.at(word); pos.File != "" {
			return pos, fmt.Errorf("%s: %w", pos, err)
		}
	}
	return Pos{}, err
}

// sections lists the top-level sections of a Compose file that contain named entries.
var sections = []string{"services", "networks", "volumes", "secrets", "configs"}

// listIndex matches a list index in a field path as compose-go writes it.
var listIndex = lazyregexp.New(`\.\[?(\d+)\]?`)

// libraryErrorRewrites lists the replacements for compose-go error messages that users would not understand.
var libraryErrorRewrites = []struct {
	what *regexp.Regexp
	by   string
}{
	{regexp.MustCompile(`^decoding failed due to the following error\(s\):\s*`), ""},
	// The file name is dropped because the position prefix already contains it.
	{regexp.MustCompile(`^validating .+?: (services|networks|volumes|secrets|configs)\.`), "$1."},
	{regexp.MustCompile(`\b(services|networks|volumes|secrets|configs)\[([^\[\]]+)\]`), "$1.$2"},
	{regexp.MustCompile(`^error while interpolating (\S+): failed to cast to expected type: invalid boolean: (.*)$`), `$1: "$2" is neither true nor false`},
	{regexp.MustCompile(`(?m)^error while interpolating (\S+): failed to cast to expected type: (` + errWords.Error() + `)$`), "'$1' $2"},
	{regexp.MustCompile(`^error while interpolating (\S+): failed to cast to expected type: strconv\.\w+: parsing (".*"): .*$`), "$1: $2 is not a " +
		"valid number for this field"},
}

func rewordLibraryError(text string) string {
	for _, w := range libraryErrorRewrites {
		text = w.what.ReplaceAllString(text, w.by)
	}
	return text
}

// warningsAndErrors splits the findings into warnings and errors. It skips findings about services that are not deployed.
func (c *checker) warningsAndErrors(disabled func(service string) bool) (warnings []string, refused error) {
	var errs []string
	seen := map[string]bool{}
	slices.SortStableFunc(c.findings, func(a, b finding) int {
		if a.pos.File != b.pos.File {
			return 0
		}
		return a.pos.Line - b.pos.Line
	})
	for _, f := range c.findings {
		text := f.String()
		if seen[text] || inBuild(f.path) || f.service() != "" && disabled(f.service()) {
			continue
		}
		seen[text] = true
		if f.support == Refused {
			errs = append(errs, text)
		} else {
			warnings = append(warnings, text)
		}
	}
	if len(errs) > 0 {
		return warnings, fmt.Errorf("%s", strings.Join(errs, "\n"))
	}
	return warnings, nil
}
