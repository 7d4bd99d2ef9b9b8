package source

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path"
	"path/filepath"
	"regexp"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// ownTextReaders lists the declarations that may search for a phrase that shoal also writes, and why.
var ownTextReaders = map[string]string{
	// These only arrange text for people.
	"cluster/api.Warning":            "it returns the part of a task's message with the warnings",
	"cluster/api.WithImageVolumes":   "it does not append a warning twice",
	"cluster/api.WithWarning":        "it does not append a warning twice",
	"cluster/api.WithoutWarnings":    "it returns the part of a task's message before the warnings",
	"service/compose.positionPrefix": "it separates the position from the text of a problem in a Compose file",

	// These only shorten the output of a deployment. A text that they do not recognize is shown as it is.
	"service/rules/standing.About":      "it does not show a warning twice, with the constant that the warning is made from",
	"service/rules/standing.incidental": "it does not repeat a warning in which only a number has changed",

	// These compare a whole value with a constant, so the constant is the code.
	"service/volumes.DescribeLoss": "nodes of release 0.4.0 report the kind of a loss as this text",

	// This reads a format that never changes.
	"cluster/api.DecodeBlobList": "the text is the header of a stored list",

	// These read the descriptions of labels' values, which are compiled into the same binary.
	"cli/compose/schema.durationPhrase": "a reworded description makes the published schema stale, which fails a test",
	"cli/compose/schema.examplePhrase":  "a reworded description makes the published schema stale, which fails a test",
	"cli/compose/schema.numberPhrase":   "a reworded description makes the published schema stale, which fails a test",

	// These read the comment that marks shoal's iptables rules.
	"network/overlay.isOwnRule":       "the comment is not a message",
	"network/overlay.underlayChanges": "the comment is not a message",
}

// foreignPhrases are from the messages of other software. shoal repeats them, or has the same words in another message.
var foreignPhrases = []string{
	"Error response from daemon: ", "bind source path does not exist", "client version", "is too new", "is too old", // Docker
	"(health: starting)",                                                                                   // the status of a container in Docker's lists
	"HTTP response to HTTPS client", "no application protocol", "executable file not found", "created by ", // Go
	"address already in use", "no space left on device", "no such file or directory", "permission denied", // the kernel
	"authentication required", "authorization token has expired", "manifest unknown", "no basic auth", // registries
	"rate limit",              // GitHub
	"host key", "is required", // SSH and sudo
	" has no ", "unknown name ", // the library for the expressions of policies
}

// textAdapters matches the files that derive codes from texts: those that Docker's API passes on, and stored ones.
var textAdapters = regexp.MustCompile(`^(cluster/api/fromtext_|service/migration/)`)

// TestNoCodeSearchesOwnText keeps errors, warnings and notes free to change: code reads their api.ReasonCode. It finds the
// searches for a phrase that shoal writes somewhere else, so the messages of other software need no exception.
func TestNoCodeSearchesOwnText(t *testing.T) {
	t.Chdir(repositoryTop)
	fset, files := parseProduct(t)
	used := map[string]bool{}
	for _, s := range ownTextSearches(files) {
		if textAdapters.MatchString(s.file) || slices.Contains(foreignPhrases, s.phrase) {
			continue
		}
		used[s.in] = true
		if ownTextReaders[s.in] == "" {
			t.Errorf("%s: %s searches for %q, which is shoal's own text: give the message an api.ReasonCode, and read that",
				fset.Position(s.pos), s.in, s.phrase)
		}
	}
	for name := range ownTextReaders {
		if !used[name] {
			t.Errorf("%s does not search for shoal's own text: remove it from ownTextReaders", name)
		}
	}
}

// parseProduct parses all Go files except the tests and their tools. The keys are paths.
func parseProduct(t *testing.T) (*token.FileSet, map[string]*ast.File) {
	t.Helper()
	fset, files := token.NewFileSet(), map[string]*ast.File{}
	err := filepath.WalkDir(".", func(file string, _ fs.DirEntry, err error) error {
		file = filepath.ToSlash(file)
		if err != nil || !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go") || within(path.Dir(file), "internal/test") {
			return err
		}
		files[file], err = parser.ParseFile(fset, file, nil, parser.SkipObjectResolution)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return fset, files
}

// search is a place where code looks for a phrase in a text.
type search struct {
	file   string
	in     string // in is the folder and the name of the declaration.
	pos    token.Pos
	phrase string
}

var (
	// searchFunction matches the functions whose second argument is the text to search for.
	searchFunction = regexp.MustCompile(`^strings\.(Contains|Has|Cut|Index|LastIndex|EqualFold|Split|Trim(Pre|Suf)fix|Replace)|^fmt\.Sscanf$`)
	// messageValue matches the source of a value that is a message. Other comparisons are about states and kinds.
	messageValue = regexp.MustCompile(`(?i)(error\(\)|err|error|message|msg|text|problem|warning|note|notice|why|refused)$`)
	formatVerb   = regexp.MustCompile(`%[-+#.\d\[\]]*[a-z]`)
	// severalWords matches a phrase that is long enough not to occur by chance.
	severalWords = regexp.MustCompile(`\pL\S* \S*[a-z]|\W[A-Z]{4,}: |; \pL{4,}:? `)
)

// ownTextSearches returns the searches for a phrase that is also part of a string that the files write.
func ownTextSearches(files map[string]*ast.File) []search {
	s := &searchScanner{constants: map[string]ast.Expr{}, searched: map[ast.Expr]bool{}}
	for _, f := range files {
		s.addConstants(f)
	}
	for file, f := range files {
		s.addSearches(file, f)
	}
	var written strings.Builder
	for file, f := range files {
		if !textAdapters.MatchString(file) {
			s.addWritten(&written, f)
		}
	}
	all := written.String()
	return slices.DeleteFunc(s.found, func(found search) bool { return !strings.Contains(all, found.phrase) })
}

// searchScanner works without type information, because type-checking the whole product takes too long for a test.
type searchScanner struct {
	constants map[string]ast.Expr // constants has the values of top-level constants, by names such as "api.NodeLeft".
	searched  map[ast.Expr]bool   // searched has the expressions that say what to search for.
	found     []search
}

func (s *searchScanner) addConstants(f *ast.File) {
	for _, decl := range f.Decls {
		gen, ok := decl.(*ast.GenDecl)
		if !ok || gen.Tok != token.CONST {
			continue
		}
		for _, spec := range gen.Specs {
			spec := spec.(*ast.ValueSpec)
			for i, value := range spec.Values {
				s.constants[f.Name.Name+"."+spec.Names[i].Name] = value
			}
		}
	}
}

// texts returns the string literals in an expression, and in the constants that it names. It leaves out the
// expressions for which skip is true.
func (s *searchScanner) texts(pkg string, in ast.Node, skip map[ast.Expr]bool) (all []string) {
	ast.Inspect(in, func(n ast.Node) bool {
		if e, ok := n.(ast.Expr); ok && skip[e] {
			return false
		}
		switch n := n.(type) {
		case *ast.BasicLit:
			if text, err := strconv.Unquote(n.Value); err == nil {
				all = append(all, text)
			}
		case *ast.SelectorExpr:
			if other, ok := n.X.(*ast.Ident); ok {
				all = append(all, s.constantTexts(other.Name, n.Sel.Name)...)
				return false
			}
		case *ast.Ident:
			all = append(all, s.constantTexts(pkg, n.Name)...)
		}
		return true
	})
	return all
}

func (s *searchScanner) constantTexts(pkg, name string) []string {
	value := s.constants[pkg+"."+name]
	if value == nil {
		return nil
	}
	// Packages in different folders may have the same name, so a constant may seem to refer to itself.
	delete(s.constants, pkg+"."+name)
	defer func() { s.constants[pkg+"."+name] = value }()
	return s.texts(pkg, value, nil)
}

// addWritten adds the strings that a file uses for anything but searching. A constant counts where it is used.
func (s *searchScanner) addWritten(written *strings.Builder, f *ast.File) {
	for _, decl := range f.Decls {
		if gen, ok := decl.(*ast.GenDecl); ok && gen.Tok == token.CONST {
			continue
		}
		for _, text := range s.texts(f.Name.Name, decl, s.searched) {
			written.WriteString(text + "\x00")
		}
	}
}

func (s *searchScanner) addSearches(file string, f *ast.File) {
	scan := func(name string, decl ast.Node) {
		for e, split := range searchedIn(decl) {
			s.searched[e] = true
			for _, text := range s.texts(f.Name.Name, e, nil) {
				for _, phrase := range split(text) {
					if severalWords.MatchString(phrase) {
						s.found = append(s.found, search{file, path.Dir(file) + "." + name, e.Pos(), phrase})
					}
				}
			}
		}
	}
	for _, decl := range f.Decls {
		switch decl := decl.(type) {
		case *ast.FuncDecl:
			scan(decl.Name.Name, decl)
		case *ast.GenDecl:
			for _, spec := range decl.Specs {
				if spec, ok := spec.(*ast.ValueSpec); ok {
					scan(spec.Names[0].Name, spec)
				}
			}
		}
	}
}

// searchedIn returns the expressions in a declaration that say what to search for, each with the function that splits
// its strings into fixed phrases.
func searchedIn(decl ast.Node) map[ast.Expr]func(string) []string {
	found := map[ast.Expr]func(string) []string{}
	compare := func(value ast.Expr, with ...ast.Expr) {
		if value != nil && messageValue.MatchString(types.ExprString(value)) {
			for _, e := range with {
				found[e] = formatPhrases
			}
		}
	}
	var lists []ast.Expr
	searchesForVariable := false
	ast.Inspect(decl, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CallExpr:
			switch name := types.ExprString(n.Fun); {
			case searchFunction.MatchString(name):
				found[n.Args[1]] = formatPhrases
				_, isVariable := n.Args[1].(*ast.Ident)
				searchesForVariable = searchesForVariable || isVariable
			case name == "lazyregexp.New", strings.HasPrefix(name, "regexp.") && len(n.Args) > 0:
				found[n.Args[0]] = patternPhrases
			}
		case *ast.BinaryExpr:
			if n.Op == token.EQL || n.Op == token.NEQ {
				compare(n.X, n.Y)
				compare(n.Y, n.X)
			}
		case *ast.SwitchStmt:
			for _, clause := range n.Body.List {
				compare(n.Tag, clause.(*ast.CaseClause).List...)
			}
		case *ast.RangeStmt:
			lists = append(lists, n.X)
		}
		return true
	})
	for _, list := range lists { // A loop over a list of phrases searches for each of them.
		if _, isLiteral := list.(*ast.CompositeLit); isLiteral && searchesForVariable {
			found[list] = formatPhrases
		}
	}
	return found
}

func formatPhrases(format string) []string { return formatVerb.Split(format, -1) }

func patternPhrases(pattern string) (phrases []string) {
	parsed, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return []string{pattern} // The string is only a part of a pattern.
	}
	for pending := []*syntax.Regexp{parsed}; len(pending) > 0; pending = append(pending[1:], pending[0].Sub...) {
		if pending[0].Op == syntax.OpLiteral {
			phrases = append(phrases, string(pending[0].Rune))
		}
	}
	return phrases
}

func TestOwnTextSearches(t *testing.T) {
	t.Chdir(repositoryTop)
	const writer = `package p
const prefix = "no task listens on port "
const foreign = "device or resource busy"
func write() { fmt.Errorf("volume %s has shrunk from %d", name, size); note(prefix + port) }
`
	for body, want := range map[string]int{
		`strings.Contains(err.Error(), " has shrunk from ")`:                           1,
		`strings.HasPrefix(note, prefix)`:                                              1,
		`strings.Cut(note, p.prefix+port)`:                                             1,
		`fmt.Sscanf(note, "volume %s has shrunk from %d", &name, &size)`:               1,
		`regexp.MustCompile("^(.*) has shrunk from ([0-9]+)$")`:                        1,
		`_ = err.Error() == prefix`:                                                    1,
		`switch note { case prefix: }`:                                                 1,
		`for _, clue := range []string{"has shrunk"} { strings.Contains(text, clue) }`: 1,
		`strings.Contains(err.Error(), "no space left on device")`:                     0,
		`strings.Contains(err.Error(), foreign)`:                                       0,
		`strings.HasPrefix(name, "volume")`:                                            0,
		`fmt.Println(prefix, "has shrunk")`:                                            0,
	} {
		f, err := parser.ParseFile(token.NewFileSet(), "", writer+"func read() {"+body+"}", 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := ownTextSearches(map[string]*ast.File{"p/p.go": f}); len(got) != want {
			t.Errorf("%s: found %+v, want %d searches", body, got, want)
		}
	}
}
