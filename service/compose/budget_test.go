package compose

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// numbered repeats a line n times, with #N replaced by the line's number.
func numbered(n int, line string) string {
	var b strings.Builder
	for i := range n {
		b.WriteString(strings.ReplaceAll(line, "#N", fmt.Sprint(i)) + "\n")
	}
	return b.String()
}

// doubling returns an env file in which each variable expands to twice the length of the previous variable.
func doubling(n int) string {
	text := "V0=xxxxxxxx\n"
	for i := range n {
		text += fmt.Sprintf("V%d=${V%d}${V%[2]d}\n", i+1, i)
	}
	return text
}

func TestExpansionIsBounded(t *testing.T) {
	if testing.Short() {
		t.Skip("loads dozens of files that expand to many megabytes")
	}
	long := strings.Repeat("x", 100_000)
	aliases := func(n int) string { return "x-a: &a " + long + "\nx-b:\n" + numbered(n, "- *a") }
	services := func(body string) string { return "services:\n" + numbered(200, "  s#N: {image: x, "+body+"}") }
	const inFile, inStack = "more than 16 MiB after expanding YAML aliases", "the stack has more than 16 MiB with "
	const doubled = "a.env: more than 4 MiB after variables are expanded"
	const longBase, inExtends = "  a: {image: x, hostname: $LONG}\n", inStack + "each use of this service in extends"

	nested := map[string]string{"stack.yml": "include: [0.yml]", "30.yml": "x-a: b"}
	for i := range 30 {
		nested[fmt.Sprint(i, ".yml")] = fmt.Sprintf("include: [%d.yml, %[1]d.yml]", i+1)
	}
	type files = map[string]string
	for name, c := range map[string]struct {
		files files
		want  string
	}{
		"aliases":    {files{"stack.yml": aliases(200)}, "stack.yml: " + inFile},
		"merge keys": {files{"stack.yml": "x-a: &a {hostname: " + long + "}\n" + services("<<: *a")}, "stack.yml: " + inFile},
		"keys":       {files{"stack.yml": "x-a: &a " + long + "\nx-b:\n" + numbered(200, "- {*a : 1}")}, "stack.yml: " + inFile},
		"documents":  {files{"stack.yml": aliases(100) + "---\n" + aliases(100)}, "stack.yml: " + inFile},
		"entries of documents": {
			files{"stack.yml": strings.Repeat("---\nx-a: &a ["+strings.Repeat("1,", 400)+"]\nx-b:\n"+numbered(400, "- *a"), 2)},
			"stack.yml: more than 200000 entries",
		},
		"an included file": {files{"stack.yml": "include: [a.yml]", "a.yml": aliases(200)}, "a.yml: " + inFile},
		"a file that the variables of include name": {
			files{"stack.yml": "include: [a.yml]", ".env": "F=b.yml", "a.yml": "include: ['${F}']", "b.yml": aliases(200)}, "b.yml: " + inFile,
		},
		"an extended file": {files{"stack.yml": services("extends: {file: a.yml, service: a}"), "a.yml": aliases(200)}, "a.yml: " + inFile},
		"repeated include": {files{"stack.yml": "include:\n" + numbered(200, "- a.yml"), "a.yml": aliases(0)}, "a.yml:1: " + inStack},
		"nested include":   {nested, "the stack has more than 400000 entries"},
		"repeated extends": {
			files{"stack.yml": services("extends: {file: a.yml, service: a}"), "a.yml": "services: {a: {hostname: $LONG}}"},
			"a.yml:1: " + inStack + "each use of this service in extends",
		},
		"a base that a later document also defines": {
			files{"stack.yml": services("extends: a") + longBase + "---\nservices: {a: {user: app}}"}, inExtends,
		},
		"an alias for the key extends":      {files{"stack.yml": "x-k: &k extends\n" + services("*k : a") + longBase}, inExtends},
		"an alias for the base's name":      {files{"stack.yml": "x-k: &k a\n" + services("extends: a") + "  *k : {hostname: $LONG}"}, inExtends},
		"a base's name in base64":           {files{"stack.yml": services("extends: !!binary YQ==") + longBase}, inExtends},
		"a variable in base64":              {files{"stack.yml": services("hostname: !!binary JExPTkc=")}, "stack.yml:1: " + inStack},
		"extends in jobs":                   {files{"stack.yml": "jobs:\n" + numbered(200, "  j#N: {extends: a}") + longBase}, inExtends},
		"an included name with a tilde":     {files{"stack.yml": "include: ['~a.yml']", "~a.yml": aliases(200)}, "~a.yml: " + inFile},
		"an env_file in the home directory": {files{"stack.yml": services("env_file: ~/a.env"), "a.env": "A=" + long}, inStack + "each use of a.env"},
		"ranges of ports in merged services": {
			files{"stack.yml": "x-a: &a {a: {ports: [" + strings.Repeat("'1-65535',", 7) + "]}}\nservices: {<<: *a, b: {image: [x]}}"},
			"each port counts as one entry",
		},
		"a variable":            {files{"stack.yml": services("hostname: $LONG")}, "stack.yml:1: " + inStack},
		"a passed variable":     {files{"stack.yml": services("environment: [LONG]")}, inStack + "the variables that services take"},
		"a key without a value": {files{"stack.yml": services("environment: {LONG: }")}, inStack + "the variables that services take"},
		"secrets":               {files{"stack.yml": "secrets:\n" + numbered(200, "  s#N: {environment: LONG}")}, inStack + "the variables that secrets"},
		"files of configs":      {files{"stack.yml": "configs:\n" + numbered(3000, "  c#N: {file: a}"), "a": long}, "configs have more than 256 MiB"},
		"a shared env_file":     {files{"stack.yml": services("env_file: a.env"), "a.env": "A=" + long}, inStack + "each use of a.env"},
		"a shared long form":    {files{"stack.yml": services("env_file: [{path: a.env}]"), "a.env": "A=$LONG"}, inStack + "each use of a.env"},
		"a shared label_file":   {files{"stack.yml": services("label_file: a.env"), "a.env": "A=" + long}, inStack + "each use of a.env"},
		"doubling env_file":     {files{"stack.yml": "services: {a: {image: x, env_file: [{path: a.env}]}}", "a.env": doubling(22)}, doubled},
		"doubling label_file":   {files{"stack.yml": "services: {a: {image: x, label_file: a.env}}", "a.env": doubling(22)}, doubled},
		"doubling in include":   {files{"stack.yml": "include: [{path: a.yml, env_file: a.env}]", "a.yml": "{}", "a.env": doubling(22)}, doubled},
		"a large label_file": {
			files{"stack.yml": "services: {a: {image: x, label_file: a.env}}", "a.env": strings.Repeat("#", maxFile+1)}, "a.env is larger than the limit of 4 MiB",
		},
		"an ordinary stack": {
			files{
				"stack.yml": "x-a: &a {hostname: web}\n" + services("<<: *a, env_file: a.env, extends: {file: a.yml, service: a}"),
				"a.env":     numbered(100, "# what it means\nV#N=value"),
				"a.yml":     "services: {a: {user: app}}",
			},
			"",
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			t.Setenv("HOME", dir)
			for name, content := range c.files {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			p, err := Load(t.Context(), Input{Name: "s", Files: []string{"stack.yml"}, Dir: dir, Env: map[string]string{"LONG": long}})
			if err == nil {
				_, err = p.Stack("s")
			}
			if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %.300v, want %q", err, c.want)
			}
		})
	}
}

// TestEnvFileFromPipe checks that measuring the size of a stack does not consume an env file that can be read
// only once, such as a pipe.
func TestEnvFileFromPipe(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	fmt.Fprintln(w, "A=b")
	_ = w.Close()
	file := fmt.Sprintf("services: {web: {image: x, env_file: /dev/fd/%d}}", r.Fd())
	stack, _ := loadStack(t, Input{Name: "s", Files: []string{"-"}, Stdin: strings.NewReader(file)})
	if text, _ := json.Marshal(stack); !strings.Contains(string(text), `"A=b"`) {
		t.Errorf("the variable is missing: %s", text)
	}
}
