package projectdir

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/bounded"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/cluster/lib/userfile"
)

// ignoreRule is one pattern of a .gitignore file.
type ignoreRule struct {
	dir     string // the directory that the pattern is relative to, with a final separator
	pattern *regexp.Regexp
	negated bool
	dirOnly bool
}

// ignoreRules holds the patterns that apply in a directory. Later patterns override earlier ones.
type ignoreRules []ignoreRule

// ignores reports whether git ignores a path, provided that git does not ignore the path's directory.
func (rules ignoreRules) ignores(path string, isDir bool) bool {
	for _, r := range slices.Backward(rules) {
		below, ok := strings.CutPrefix(path, r.dir)
		if ok && (isDir || !r.dirOnly) && r.pattern.MatchString(filepath.ToSlash(below)) {
			return !r.negated
		}
	}
	return false
}

// enter returns the rules that apply inside a directory.
func (rules ignoreRules) enter(dir string) ignoreRules {
	return rules.with(dir, filepath.Join(dir, ".gitignore"))
}

// with adds the patterns of a file. Like git, it skips a file that cannot be read.
func (rules ignoreRules) with(dir, file string) ignoreRules {
	if info, err := os.Lstat(file); err != nil || !info.Mode().IsRegular() {
		return rules
	}
	data, err := bounded.ReadFile(file, bounded.MaxFile)
	if err != nil {
		return rules
	}
	rules = slices.Clip(rules)
	text, _ := userfile.Text(file, data) // git accepts any bytes.
	for line := range strings.Lines(string(text)) {
		if r, ok := parseRule(line); ok {
			r.dir = strings.TrimSuffix(dir, string(filepath.Separator)) + string(filepath.Separator)
			rules = append(rules, r)
		}
	}
	return rules
}

func parseRule(line string) (r ignoreRule, ok bool) {
	line = strings.TrimRight(line, "\r\n")
	for strings.HasSuffix(line, " ") && !strings.HasSuffix(line, `\ `) {
		line = line[:len(line)-1]
	}
	if line == "" || line[0] == '#' {
		return r, false
	}
	line, r.negated = strings.CutPrefix(line, "!")
	line, r.dirOnly = strings.CutSuffix(line, "/")
	if !strings.Contains(line, "/") {
		line = "**/" + line // A pattern without a slash matches at any depth.
	}
	segments := strings.Split(strings.TrimPrefix(line, "/"), "/")
	var expr strings.Builder
	for i, segment := range segments {
		switch last := i == len(segments)-1; {
		case segment == "**" && last:
			expr.WriteString(".+")
		case segment == "**":
			expr.WriteString("(?:.+/)?")
		case last:
			expr.WriteString(globToRegexp(segment))
		default:
			expr.WriteString(globToRegexp(segment) + "/")
		}
	}
	var err error
	r.pattern, err = regexp.Compile("(?s)^" + expr.String() + "$")
	return r, err == nil
}

// characterClass matches a bracket expression, such as [a-z] or [![:digit:]], at the start of a text.
var characterClass = lazyregexp.New(`^\[([!^]?)(\]?(?:\[:\w+:\]|\\.|[^\]])*)\]`)

// globToRegexp translates the pattern for one file name.
func globToRegexp(glob string) string {
	var expr strings.Builder
	for i := 0; i < len(glob); i++ {
		switch class := characterClass().FindStringSubmatch(glob[i:]); {
		case class != nil && class[1] != "":
			expr.WriteString("[^" + class[2] + "]")
			i += len(class[0]) - 1
		case class != nil:
			expr.WriteString(class[0])
			i += len(class[0]) - 1
		case glob[i] == '*':
			expr.WriteString("[^/]*")
		case glob[i] == '?':
			expr.WriteString("[^/]")
		case glob[i] == '\\' && i+1 < len(glob):
			i++
			fallthrough
		default:
			expr.WriteString(regexp.QuoteMeta(glob[i : i+1]))
		}
	}
	return expr.String()
}

// rulesFor returns the rules that apply to the entries of a directory, and whether git ignores the directory itself.
// The user's global ignore file is not read, so that all members of a team deploy the same files.
func rulesFor(project, dir string) (rules ignoreRules, ignored bool) {
	top, inRepository := repositoryOf(dir)
	if inRepository {
		rules, ignored = descend(ignoreRules{}.with(top, filepath.Join(top, ".git", "info", "exclude")), top, dir)
		// A repository that ignores the whole project, such as one for a home directory, is not the project's own.
		if _, foreign := descend(nil, top, project); !foreign {
			return rules, ignored
		}
	}
	if !Contains(project, dir) {
		return ignoreRules{}.enter(dir), false
	}
	return descend(nil, project, dir)
}

// descend collects the rules of all directories from top down to dir.
func descend(rules ignoreRules, top, dir string) (_ ignoreRules, ignored bool) {
	if !Contains(top, dir) || len(dir) <= len(top) {
		return rules.enter(dir), false
	}
	rules, ignored = descend(rules, top, filepath.Dir(dir))
	if ignored || rules.ignores(dir, true) {
		return nil, true
	}
	return rules.enter(dir), false
}

func repositoryOf(dir string) (top string, found bool) {
	for ; ; dir = filepath.Dir(dir) {
		if _, err := os.Lstat(filepath.Join(dir, ".git")); err == nil {
			return dir, true
		}
		if dir == filepath.Dir(dir) {
			return "", false
		}
	}
}

// Contains reports whether path is dir or is below dir.
func Contains(dir, path string) bool {
	below, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(below)
}
