package buildcontext

import (
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/buildkit/frontend/dockerfile/parser"

	"github.com/shoal-cluster/shoal/service/git/placeholder"
)

// CheckFetched returns an error if a Dockerfile would copy or mount a submodule or Git LFS file of the context that could
// not be fetched. With an empty Dockerfile, all files count. tolerated lists absolute paths that may be missing.
func (c *Context) CheckFetched(dockerfile string, tolerated []string) error {
	var sources []string
	parsed := false
	for _, f := range c.Files {
		kind := placeholder.KindOf(f.Link)
		if kind == "" || slices.Contains(tolerated, filepath.Join(c.Dir, filepath.FromSlash(f.Path))) {
			continue
		}
		if !parsed {
			sources, parsed = contextSources(dockerfile), true
		}
		if slices.ContainsFunc(sources, func(source string) bool { return overlaps(source, f.Path) }) {
			return fmt.Errorf("the build uses the %s %s, which could not be fetched: make it available, or exclude it with .dockerignore", kind, f.Path)
		}
	}
	return nil
}

// contextSources returns the patterns of the paths that a Dockerfile takes from its build context.
func contextSources(dockerfile string) (sources []string) {
	parsed, err := parser.Parse(strings.NewReader(dockerfile))
	if err != nil {
		return []string{"."}
	}
	for _, node := range parsed.AST.Children {
		switch strings.ToUpper(node.Value) {
		case "COPY", "ADD":
			if slices.ContainsFunc(node.Flags, func(flag string) bool { return strings.HasPrefix(flag, "--from=") }) {
				continue
			}
			for word := node.Next; word != nil && word.Next != nil; word = word.Next { // The last word is the destination.
				sources = append(sources, word.Value)
			}
		case "RUN":
			for _, flag := range node.Flags {
				if source, isContext := mountSource(flag); isContext {
					sources = append(sources, source)
				}
			}
		}
	}
	return sources
}

// mountSource returns the path that a flag of RUN mounts from the build context.
func mountSource(flag string) (source string, isContext bool) {
	options, isContext := strings.CutPrefix(flag, "--mount=")
	for option := range strings.SplitSeq(options, ",") {
		switch key, value, _ := strings.Cut(option, "="); {
		case key == "from", key == "type" && value != "bind":
			return "", false
		case key == "source", key == "src":
			source = value
		}
	}
	return source, isContext
}

// overlaps reports whether a source pattern matches a path, a directory above it, or something below it. A variable can
// stand for anything.
func overlaps(source, name string) bool {
	pattern := strings.FieldsFunc(path.Clean("/"+strings.Trim(source, `"'`)), func(r rune) bool { return r == '/' })
	parts := strings.Split(name, "/")
	for i := range min(len(pattern), len(parts)) {
		if strings.Contains(pattern[i], "$") || pattern[i] == "**" {
			return true
		}
		if matches, _ := path.Match(pattern[i], parts[i]); !matches && pattern[i] != parts[i] {
			return false
		}
	}
	return true
}
