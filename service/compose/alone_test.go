package compose

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// canary is a marker string in every local file and environment variable that an untrusted stack file must
// not be able to read.
const canary = "canary7f3a"

// waysIn holds one stack file for each way in which a stack file can read local files. DIR is a placeholder
// for the directory of those local files.
var waysIn = map[string]string{
	"env_file":             "services: {web: {image: x, env_file: DIR/vars}}",
	"env_file, long":       "services: {web: {image: x, env_file: [{path: DIR/vars, required: false}]}}",
	"env_file, raw":        "services: {web: {image: x, env_file: [{path: DIR/vars, format: raw}]}}",
	"env_file of a base":   "services: {web: {image: x, extends: base}, base: {image: x, env_file: DIR/vars}}",
	"env_file by alias":    "x-base: &base {env_file: DIR/vars}\nservices: {web: {<<: *base, image: x}}",
	"label_file":           "services: {web: {image: x, label_file: DIR/vars}}",
	"label_file by alias":  "x-base: &base {label_file: [DIR/vars]}\nservices: {web: {<<: *base, image: x}}",
	"extends":              "services: {web: {extends: {file: DIR/stack.yml, service: web}}}",
	"extends by alias":     "x-base: &base {extends: {file: DIR/stack.yml, service: web}}\nservices: {web: {<<: *base}}",
	"include":              "include: [DIR/stack.yml]\nservices: {a: {image: x}}",
	"include, long":        "include: [{path: [DIR/stack.yml], project_directory: DIR}]\nservices: {a: {image: x}}",
	"include, variables":   "include: [{path: DIR/plain.yml, env_file: DIR/vars}]\nservices: {a: {image: x}}",
	"include by alias":     "x-a: &a {include: [DIR/stack.yml]}\n<<: *a\nservices: {a: {image: x}}",
	"secret":               "services: {web: {image: x, secrets: [s]}}\nsecrets: {s: {file: DIR/vars}}",
	"secret by alias":      "x-s: &s {file: DIR/vars}\nservices: {web: {image: x, secrets: [s]}}\nsecrets: {s: *s}",
	"secret, merged":       "x-s: &s {file: DIR/vars}\nservices: {web: {image: x, secrets: [s]}}\nsecrets: {s: {<<: *s}}",
	"config":               "services: {web: {image: x, configs: [c]}}\nconfigs: {c: {file: DIR/vars}}",
	"config, second part":  "services: {web: {image: x, configs: [c]}}\n---\nconfigs: {c: {file: DIR/vars}}",
	"variable":             "services: {web: {image: 'x:${CANARY}'}}",
	"secret from variable": "services: {web: {image: x, secrets: [s]}}\nsecrets: {s: {environment: CANARY}}",
	"environment":          "services: {web: {image: x, environment: [CANARY]}}",
}

func canaries(t testing.TB) (dir string) {
	dir = t.TempDir()
	for name, text := range map[string]string{
		"vars": "A=" + canary + "\n", ".env": "IMAGE=" + canary + "\n", "stack.yml": "services: {web: {image: " + canary + "}}",
		"plain.yml": "services: {web: {image: 'x:${A}'}}",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("CANARY", canary)
	t.Setenv("HOME", dir)
	t.Chdir(dir)
	return dir
}

// contents loads a stack file and returns everything that it resolves to as one string.
func contents(t testing.TB, text, dir string, alone bool) (all string, err error) {
	in := Input{Name: "s", Files: []string{"-"}, Stdin: strings.NewReader(text), Dir: dir, Alone: alone}
	if !alone {
		in.Env = map[string]string{"CANARY": canary}
	}
	p, err := Load(t.Context(), in)
	if err != nil {
		return "", err
	}
	stack, err := p.Stack("s")
	if err != nil {
		return "", err
	}
	file, err := p.YAML()
	if err != nil {
		return "", err
	}
	raw, err := json.Marshal(stack)
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range stack.Secrets {
		file = append(file, o.Data...)
	}
	for _, o := range stack.Configs {
		file = append(file, o.Data...)
	}
	return string(raw) + string(file) + strings.Join(p.Warnings, "\n"), nil
}

// TestAlone checks that an untrusted stack file cannot read local files or environment variables, and that
// each error includes the line number.
func TestAlone(t *testing.T) {
	dir := canaries(t)
	for name, file := range waysIn {
		t.Run(name, func(t *testing.T) {
			if all, err := contents(t, strings.ReplaceAll(file, "DIR", dir), dir, false); !strings.Contains(all, canary) {
				t.Fatalf("this way leads nowhere, so that it proves nothing: %v\n%s", err, all)
			}
			for _, from := range []string{dir, ".", "~", "file://" + dir} {
				all, err := contents(t, strings.ReplaceAll(file, "DIR", from), dir, true)
				if strings.Contains(all+fmt.Sprint(err), canary) {
					t.Errorf("from %s: %s %v", from, all, err)
				}
				if strings.Contains(file, "DIR") && (err == nil || !strings.HasPrefix(err.Error(), "<stdin>:")) {
					t.Errorf("from %s: it should be refused, with its line: %v", from, err)
				}
			}
		})
	}
}

// TestAloneNamesFiles checks that Input.Alone also blocks access to local files that are named on the command line.
func TestAloneNamesFiles(t *testing.T) {
	dir := canaries(t)
	for _, in := range []Input{{Files: []string{dir + "/stack.yml"}}, {Files: []string{"-"}, EnvFiles: []string{dir + "/vars"}}} {
		in.Alone, in.Dir, in.Stdin = true, dir, strings.NewReader("services: {web: {image: 'x:$A'}}")
		if _, err := Load(t.Context(), in); err == nil || !strings.Contains(err.Error(), "file does not exist") {
			t.Errorf("%v: %v", in.Files, err)
		}
	}
}

func TestAloneDirectories(t *testing.T) {
	for file, want := range map[string]string{
		"services:\n  web:\n    image: x\n    volumes: ['./a:/a']":                                                                                 "<stdin>:4:",
		"services:\n  web:\n    image: x\n    volumes: ['~/a:/a']":                                                                                 "<stdin>:4:",
		"services:\n  web:\n    image: x\n    volumes: ['/a:/a']":                                                                                  "",
		"services: {web: {image: x, volumes: ['data:/a']}}\nvolumes:\n  data:\n    driver: local\n    driver_opts:\n      {o: bind, device: a/b}":  "<stdin>:5:",
		"services: {web: {image: x, volumes: ['data:/a']}}\nvolumes:\n  data:\n    driver: local\n    driver_opts:\n      {o: bind, device: /a/b}": "",
	} {
		_, err := contents(t, file, "/", true)
		if want == "" && err != nil || want != "" && (err == nil || !strings.HasPrefix(err.Error(), want)) {
			t.Errorf("%s\nwant an error at %q, got %v", file, want, err)
		}
	}
}

// TestAloneMixed randomly combines the ways in which a stack file can read local files, because one way might
// hide another from the check.
func TestAloneMixed(t *testing.T) {
	dir := canaries(t)
	random := rand.New(rand.NewPCG(1, 2))
	var parts []string
	for _, file := range waysIn {
		parts = append(parts, strings.Split(strings.ReplaceAll(file, "DIR", dir), "\n")...)
	}
	for range 500 {
		var file []string
		for range 1 + random.IntN(5) {
			file = append(file, parts[random.IntN(len(parts))])
			if random.IntN(3) == 0 {
				file = append(file, "---")
			}
		}
		text := strings.Join(file, "\n")
		if all, err := contents(t, text, dir, true); strings.Contains(all+fmt.Sprint(err), canary) {
			t.Fatalf("%s\n%s %v", text, all, err)
		}
	}
}
