package source

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// statusTextReaders lists the functions that may take the text of a status apart, apart from those in cluster/api/fromtext_status.go,
// which get only the text.
var statusTextReaders = map[string]string{
	"cluster/api.Warning":                  "it returns the part of a task's message with the warnings, for people and for the adapter",
	"service/health.Split":                 "it moves the cause to the start of a report, and decides nothing",
	"service/rollout/serviceapi.RunResult": "it searches the engine's error to choose an exit code",
}

var (
	// statusValue matches the source of an expression whose value is a status, and statusType that of such a type.
	statusValue = regexp.MustCompile(`(?i)\.(status|UpdateStatus|TaskStatus)$|\.Update\(\)$|\b(Stored|New)Update\(.*\)$`)
	statusType  = regexp.MustCompile(`^\*?(swarm\.(Task|Update|Node)Status|(health\.)?Update)$`)
	// matcher matches the source of a function that searches a text.
	matcher = regexp.MustCompile(`^strings\.(Contains|Has|Cut|Index|LastIndex|EqualFold|Split|Fields|TrimPrefix)|\.(Match|Find)\w*String`)
)

// TestNoCodeMatchesStatusText keeps the messages of tasks, updates and nodes free to change: code reads api.Reason.
func TestNoCodeMatchesStatusText(t *testing.T) {
	t.Chdir(repositoryTop)
	fset, files := parseProduct(t)
	constants := map[string]bool{}
	for _, f := range files {
		addConstants(constants, f)
	}
	allowed := 0
	for file, f := range files {
		for _, decl := range f.Decls {
			fn, ok := decl.(*ast.FuncDecl)
			if !ok {
				continue
			}
			for _, found := range statusTextMatches(f.Name.Name, fn, constants) {
				if statusTextReaders[path.Dir(file)+"."+fn.Name.Name] != "" {
					allowed++
					continue
				}
				t.Errorf("%s: %s matches the text of a status: use its api.Reason", fset.Position(found.Pos()), types.ExprString(found))
			}
		}
	}
	if allowed != len(statusTextReaders) {
		t.Errorf("found %d matches in the %d functions of statusTextReaders: update the list", allowed, len(statusTextReaders))
	}
}

// addConstants adds the names of a file's top-level constants, such as "api.NodeLeft".
func addConstants(constants map[string]bool, f *ast.File) {
	for _, decl := range f.Decls {
		if gen, ok := decl.(*ast.GenDecl); ok && gen.Tok == token.CONST {
			for _, spec := range gen.Specs {
				for _, name := range spec.(*ast.ValueSpec).Names {
					constants[f.Name.Name+"."+name.Name] = true
				}
			}
		}
	}
}

// statusTextMatches returns the expressions in a function that search the text of a status, or compare it with a fixed
// text. It works without type information, and follows a status or its text through local variables.
func statusTextMatches(pkg string, fn *ast.FuncDecl, constants map[string]bool) (found []ast.Expr) {
	statuses, texts := map[string]bool{}, map[string]bool{}
	isStatus := func(e ast.Expr) bool {
		source := strings.TrimPrefix(types.ExprString(e), "*")
		return statuses[source] || statusValue.MatchString(source)
	}
	var isText func(ast.Expr) bool
	isText = func(e ast.Expr) bool {
		switch e := e.(type) {
		case *ast.Ident:
			return texts[e.Name]
		case *ast.SelectorExpr:
			return (e.Sel.Name == "Err" || e.Sel.Name == "Message") && isStatus(e.X)
		case *ast.BinaryExpr:
			return e.Op == token.ADD && (isText(e.X) || isText(e.Y))
		}
		return false
	}
	isFixed := func(e ast.Expr) bool {
		source := types.ExprString(e)
		_, literal := e.(*ast.BasicLit)
		return literal && source != `""` || constants[source] || constants[pkg+"."+source]
	}
	ast.Inspect(fn, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Field:
			for _, name := range n.Names {
				statuses[name.Name] = statusType.MatchString(types.ExprString(n.Type))
			}
		case *ast.AssignStmt:
			for i := range min(len(n.Lhs), len(n.Rhs)) {
				if name, ok := n.Lhs[i].(*ast.Ident); ok && n.Tok == token.DEFINE {
					statuses[name.Name], texts[name.Name] = isStatus(n.Rhs[i]), isText(n.Rhs[i])
				}
			}
		case *ast.CallExpr:
			if matcher.MatchString(types.ExprString(n.Fun)) && slices.ContainsFunc(n.Args, isText) {
				found = append(found, n)
			}
		case *ast.BinaryExpr:
			compares := n.Op == token.EQL || n.Op == token.NEQ
			if compares && (isText(n.X) && isFixed(n.Y) || isFixed(n.X) && isText(n.Y)) {
				found = append(found, n)
			}
		case *ast.SwitchStmt:
			if isText(n.Tag) {
				found = append(found, n.Tag)
			}
		}
		return true
	})
	return found
}

func TestStatusTextMatches(t *testing.T) {
	t.Chdir(repositoryTop)
	for body, want := range map[string]int{
		`strings.Contains(t.Status.Err, "no suitable node")`:             1,
		`strings.Contains(t.Status.Err+t.Status.Message, "x")`:           1,
		`st := *s.UpdateStatus; strings.Cut(st.Message, noNode)`:         1,
		`why := t.Status.Err; strings.HasPrefix(why, "x")`:               1,
		`blamed.FindStringSubmatch(u.Message)`:                           1,
		`_ = n.Status.Message != api.NodeLeft`:                           1,
		`_ = u.Message == starting`:                                      1,
		`switch t.Status.Message {}`:                                     1,
		`_ = t.Status.Err != "" && t.Status.Err != why`:                  0,
		`fmt.Println(strings.TrimSpace(t.Status.Err), u.Message)`:        0,
		`strings.Contains(response.Message, "not the text of a status")`: 0,
	} {
		f, err := parser.ParseFile(token.NewFileSet(), "", "package p; func f(u *swarm.UpdateStatus) {"+body+"}", 0)
		if err != nil {
			t.Fatal(err)
		}
		constants := map[string]bool{"api.NodeLeft": true, "p.starting": true}
		if got := len(statusTextMatches("p", f.Decls[0].(*ast.FuncDecl), constants)); got != want {
			t.Errorf("%s: found %d matches, want %d", body, got, want)
		}
	}
}
