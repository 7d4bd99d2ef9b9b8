package compose

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"shoal/internal/nearest"
)

// finding is a problem with a field or value.
type finding struct {
	pos     Pos
	path    string
	support Support
	note    string
	says    string // if set, replaces the note: a problem with a value
}

const unknown = "there is no such field"

func (f finding) String() string {
	if f.says != "" {
		return strings.Replace(fmt.Sprintf("%s: %s: %s", f.pos, f.path, f.says), ": : ", ": ", 1)
	}
	if strings.HasPrefix(f.note, unknown) {
		return fmt.Sprintf("%s: %s: %s", f.pos, f.path, f.note)
	}
	verb := "ignored"
	if f.support == Refused {
		verb = "not supported"
	}
	return fmt.Sprintf("%s: %s is %s: %s", f.pos, f.path, verb, f.note)
}

// service returns the name of the service that the finding is about, or "".
func (f finding) service() string {
	rest, ok := strings.CutPrefix(f.path, "services.")
	if !ok {
		return ""
	}
	name, _, _ := strings.Cut(rest, ".")
	return name
}

// checker compares files with the table of supported fields, and records the positions of all fields.
type checker struct {
	table    table
	places   map[string]Pos
	findings []finding
	// longEnvFiles holds, by service, the env_file entries in long form, and bases the services that it extends, whose
	// files it inherits.
	longEnvFiles, bases map[string][]string
	text                func(string) string // interpolates variables
	// hosts holds the lines of extra_hosts by path, in the order of the file, which the library loses.
	hosts map[string][]string
	// mounts holds mounts as written, by the path of the service and the cleaned target.
	mounts map[string]writtenMount
	// cpus holds amounts of CPUs as written, by path: the library reads them as 32-bit floats.
	cpus map[string]string
	// merged holds the paths of lists, and whether several files contribute to them.
	merged map[string]bool
	alone  bool // see Input.Alone
}

func newChecker(text func(string) string) *checker {
	return &checker{
		table: newTable(Fields), places: map[string]Pos{}, hosts: map[string][]string{},
		longEnvFiles: map[string][]string{}, bases: map[string][]string{}, text: text,
		mounts: map[string]writtenMount{}, cpus: map[string]string{}, merged: map[string]bool{},
	}
}

// file checks a whole file. A field's position in a later file replaces the earlier one.
func (c *checker) file(s *source) {
	for _, doc := range s.docs {
		if top := follow(doc.Content[0]); top.Kind == yaml.SequenceNode || top.Kind == yaml.ScalarNode && top.Tag != "!!null" {
			c.say(s, top, "", Refused, "the file has to begin with the name of a field, such as services:")
		}
		c.walk(s, doc, "", "")
	}
}

// writtenMount is what the library does not report about a mount.
type writtenMount struct {
	where  string // path in the file
	target string // as written: the library strips a trailing slash
	bind   bool   // has bind options; the spec keeps them even if they are empty
}

// noteLists records which service lists several files of the command line contribute to. For this, a later file need
// only contain the service.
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

// service checks one service in a file from which another service extends it.
func (c *checker) service(s *source, name string) {
	for _, doc := range s.docs {
		if n := child(child(doc, "services"), name); n != nil {
			c.walk(s, n, "services."+name, "services.*")
		}
	}
}

// walk checks everything below a node. It follows aliases, and treats mappings merged with "<<" as written in place.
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
			if merges(key) {
				c.mergedMap(s, value, path, pattern)
				continue
			}
			if c.entry(s, key, value, path, pattern) {
				c.walk(s, value, join(path, key.Value), c.step(pattern, key.Value))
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
			c.say(s, child, path, Refused, "<< takes a mapping, or a list of them, and this is neither")
		}
		c.walk(s, child, path, pattern)
	}
}

func (c *checker) step(pattern, key string) string { return c.table.step(pattern, key) }

// entry checks one entry of a mapping, and reports whether the entries below it need checking.
func (c *checker) entry(s *source, key, value *yaml.Node, path, pattern string) bool {
	p, q := join(path, key.Value), c.step(pattern, key.Value)
	pos := Pos{s.name, key.Line}
	if value.Tag == "!reset" { // removes what an earlier file has
		return false
	}
	c.places[p] = pos
	if c.table.named[pattern] {
		return c.table.parent[q]
	}
	if pairs[strings.TrimSuffix(pattern, "[]")] != "" {
		return false // keys are the user's own
	}
	if strings.HasPrefix(key.Value, "x-") {
		return false
	}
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
		if list.Kind == yaml.MappingNode { // unordered, so Docker sorts by name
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
	if instead, ok := ofMachine[q]; ok && c.alone && !idle(value) {
		c.say(s, key, p, Refused, "no other file can be read from here: %s", instead)
		return false
	}
	field, known := c.table.field[q]
	switch {
	case !known:
		c.findings = append(c.findings, finding{pos: pos, path: p, support: Refused, note: unknown + c.suggest(q)})
		return false
	case field.Support != Honored:
		if !idle(value) {
			c.findings = append(c.findings, finding{pos: pos, path: p, support: field.Support, note: field.Note})
		}
		return false
	}
	return c.table.parent[q] || pairs[q] != "" || slices.Contains(sets, q) || q == "services.*.volumes"
}

// idle reports whether a value has no effect, such as "privileged: false".
func idle(n *yaml.Node) bool {
	n = follow(n)
	switch n.Kind {
	case yaml.ScalarNode:
		return n.Value == "" || n.Tag == "!!null" || n.Value == "false"
	case yaml.MappingNode, yaml.SequenceNode:
		return len(n.Content) == 0
	}
	return false
}

// suggest returns a hint with the most similar field name, if any.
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
	return "; is it " + best + "?"
}

// at returns the position of a field, or of the nearest parent that has one.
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

// errorAt returns an error with the position of a field.
func (c *checker) errorAt(path, text string, args ...any) error {
	msg := fmt.Sprintf(text, args...)
	if pos := c.at(path); pos.File != "" {
		return fmt.Errorf("%s: %s: %s", pos, path, msg)
	}
	return fmt.Errorf("%s: %s", path, msg)
}

// refuses reports whether there is an error about a line.
func (c *checker) refuses(pos Pos) bool {
	return slices.ContainsFunc(c.findings, func(f finding) bool { return f.support == Refused && f.pos == pos })
}

// locate adds the position to an error of the library, if its text names a field of the file.
func (c *checker) locate(err error) (Pos, error) {
	text := inOurWords(err.Error())
	if text != err.Error() {
		err = errors.New(text)
	}
	// It writes command.1 and volumes.[0] where positions have command[1] and volumes[0].
	plain := listIndex.ReplaceAllString(err.Error(), "[$1]")
	words := strings.FieldsFunc(plain, func(r rune) bool { return strings.ContainsRune(" \t\n'\"`,:()", r) })
	slices.SortStableFunc(words, func(a, b string) int { return len(b) - len(a) })
	for _, word := range words {
		word = strings.Trim(word, ".")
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

// sections are the parts of a file that have named entries.
var sections = []string{"services", "networks", "volumes", "secrets", "configs"}

// listIndex matches how the library writes an index in a path.
var listIndex = regexp.MustCompile(`\.\[?(\d+)\]?`)

// libraryWords rewrites errors of the library whose wording users would not understand.
var libraryWords = []struct {
	what *regexp.Regexp
	by   string
}{
	{regexp.MustCompile(`^decoding failed due to the following error\(s\):\s*`), ""},
	{regexp.MustCompile(`^validating .+?: (services|networks|volumes|secrets|configs)\.`), "$1."}, // the position names the file
	{regexp.MustCompile(`\b(services|networks|volumes|secrets|configs)\[([^\[\]]+)\]`), "$1.$2"},
	{regexp.MustCompile(`^error while interpolating (\S+): failed to cast to expected type: invalid boolean: (.*)$`), `$1: "$2" is neither true nor false`},
	{regexp.MustCompile(`(?m)^error while interpolating (\S+): failed to cast to expected type: (` + errWords.Error() + `)$`), "'$1' $2"},
	{regexp.MustCompile(`^error while interpolating (\S+): failed to cast to expected type: strconv\.\w+: parsing (".*"): .*$`), "$1: $2 is not a number of this kind"},
}

func inOurWords(text string) string {
	for _, w := range libraryWords {
		text = w.what.ReplaceAllString(text, w.by)
	}
	return text
}

// judge splits the findings into warnings and errors. It skips findings about services that are not deployed.
func (c *checker) judge(disabled func(service string) bool) (warnings []string, refused error) {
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
