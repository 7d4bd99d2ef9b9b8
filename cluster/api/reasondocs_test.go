package api

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/generated"
)

const reasonCodesFile = "reasoncodes.go"

// TestReasonCodesAreDocumented generates the tables of codes from their declarations.
func TestReasonCodesAreDocumented(t *testing.T) {
	var page strings.Builder
	seen := map[string]bool{}
	for _, group := range reasonCodeGroups(t, reasonCodesFile) {
		title, _, _ := strings.Cut(group.Doc.Text(), ".")
		page.WriteString("\n### " + title + "\n\n" + generated.Header("code", "meaning", "fields"))
		for _, spec := range group.Specs {
			spec := spec.(*ast.ValueSpec)
			code, err := strconv.Unquote(types.ExprString(spec.Values[0]))
			meaning, fields, _ := strings.Cut(strings.TrimSpace(spec.Comment.Text()), " Fields: ")
			if err != nil || meaning == "" || seen[code] {
				t.Errorf("%s needs a string that no other code has, and a comment after it", spec.Names[0])
			}
			seen[code] = true
			page.WriteString(generated.Row("`"+code+"`", generated.Text(meaning), strings.TrimSuffix(fields, ".")))
		}
	}
	generated.Section{File: "../../docs/reference/codes.md", Name: "codes", Package: "./cluster/api"}.Check(t, page.String(), *update)
}

func TestReasonCodesAreInOneFile(t *testing.T) {
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		if file != reasonCodesFile && len(reasonCodeGroups(t, file)) > 0 {
			t.Errorf("%s declares a ReasonCode: move it to %s, so that the manual lists it", file, reasonCodesFile)
		}
	}
}

// reasonCodeGroups returns the declarations of constants of the type ReasonCode in a file.
func reasonCodeGroups(t *testing.T, file string) (groups []*ast.GenDecl) {
	t.Helper()
	f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	isCode := func(spec ast.Spec) bool {
		name, ok := spec.(*ast.ValueSpec).Type.(*ast.Ident)
		return ok && name.Name == "ReasonCode"
	}
	for _, decl := range f.Decls {
		if group, ok := decl.(*ast.GenDecl); ok && group.Tok == token.CONST && slices.ContainsFunc(group.Specs, isCode) {
			groups = append(groups, group)
		}
	}
	return groups
}
