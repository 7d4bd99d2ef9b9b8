package compose

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// projectOf converts the project in a new directory with these files, as "shoal up" does.
func projectOf(t *testing.T, content map[string]string, selected ...string) testStack {
	t.Helper()
	dir := t.TempDir()
	for name, text := range content {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	stack, p := loadStack(t, Input{Name: "st", Semantics: ComposeSemantics, Dir: dir, Selection: Selection{Services: selected}})
	return testStack{stack, p.Warnings}
}

func TestIncludedVariables(t *testing.T) {
	c := projectOf(t, map[string]string{
		"compose.yaml": "include: [a/compose.yaml, {path: b/compose.yaml, env_file: b.env}]",
		".env":         "TOP=top\n",
		"a/.env":       "PORT=81\nKEY=of-a\nTOP=a\nNEXT=inner\n",
		"a/compose.yaml": `
include: ["${NEXT}/compose.yaml"]
services: {a: {image: x, ports: ["${PORT}:80"], secrets: [a, top]}}
secrets: {a: {environment: KEY}, top: {environment: TOP}}`,
		"a/inner/.env":         "KEY=of-inner\nVOLUME=data\n",
		"a/inner/compose.yaml": "services: {inner: {image: x, volumes: ['${VOLUME}:/d'], secrets: [inner]}}\nvolumes: {data: }\nsecrets: {inner: {environment: KEY}}",
		"b.env":                "PORT=82\nKEY=of-b\n",
		"b/compose.yaml":       "services: {b: {image: x, ports: ['${PORT}:80'], secrets: [b]}}\nsecrets: {b: {environment: KEY}}",
	})
	data := map[string]string{}
	for _, s := range c.Secrets {
		data[s.Name] = string(s.Data)
	}
	wantEqual(t, "secrets", data, map[string]string{"st_a": "of-a", "st_b": "of-b", "st_inner": "of-a", "st_top": "top"})
	wantEqual(t, "port", c.service("b").Spec.EndpointSpec.Ports[0].PublishedPort, uint32(82))
	wantEqual(t, "volume", c.box("inner").Mounts[0].Source, "st_data")
	wantEqual(t, "warnings", c.warnings, []string(nil))
}

func TestIncludedEnvFileThatIsMisread(t *testing.T) {
	for text, warns := range map[string]bool{"# mode\rMODE=live\r": true, "# mode\r\nMODE=live\r\n": false, "\ufeffMODE=live\n": false} {
		c := projectOf(t, map[string]string{
			"compose.yaml": "include: [a/compose.yaml]", "a/.env": text,
			"a/compose.yaml": "services: {a: {image: x, environment: {M: '${MODE:-test}'}}}",
		})
		isLost := c.box("a").Env[0] != "M=live"
		if warned := strings.Contains(strings.Join(c.warnings, "\n"), "values of MODE"); warned != warns || isLost != warns {
			t.Errorf("%q gives %q, with the warnings %q", text, c.box("a").Env, c.warnings)
		}
	}
}

func TestUnquotedValuesThatChangeCauseWarnings(t *testing.T) {
	for _, value := range []string{"0022", "1.10", "0x1F", "1e3", "True", "2024-03-05", "2024-03-05T10:00:00Z", "22", "1.5", "true", "'0022'", "v1.10", "yes"} {
		c := asCompose(t, webWith("environment: {V: "+value+"}"))
		got := strings.TrimPrefix(c.box("web").Env[0], "V=")
		isChanged := got != strings.Trim(value, "'")
		if warned := strings.Contains(strings.Join(c.warnings, "\n"), `becomes "`+got+`"`); warned != isChanged || !warned && len(c.warnings) > 0 {
			t.Errorf("%s becomes %s, with the warnings %q", value, got, c.warnings)
		}
	}
	c := asCompose(t, webWith("build: {args: {PYTHON: 3.10}}, labels: {v: 1.20}"))
	wantEqual(t, "warnings", []int{len(c.warnings), len(c.service("web").Build.Warnings)}, []int{1, 1})
}
