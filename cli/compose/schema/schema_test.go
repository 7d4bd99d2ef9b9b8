package schema

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	composeschema "github.com/compose-spec/compose-go/v2/schema"
	"github.com/santhosh-tekuri/jsonschema/v6"
	"go.yaml.in/yaml/v4"

	"github.com/shoal-cluster/shoal/cluster/api"
)

var update = flag.Bool("update", false, "write docs/compose.schema.json")

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func TestPublishedSchemaIsCurrent(t *testing.T) {
	const path = "../../../docs/compose.schema.json"
	want := must(JSON())
	if *update {
		if err := os.WriteFile(path, want, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(path); !bytes.Equal(got, want) {
		t.Errorf("docs/compose.schema.json is stale (%v): run go test ./cli/compose/schema -update", err)
	}
}

// validator returns a function that checks a Compose file, with the Compose schema of the library instead of its URL.
func validator(t *testing.T) func(file string) error {
	compiler := jsonschema.NewCompiler()
	for url, text := range map[string]string{ComposeSchema: composeschema.Schema, "file:///shoal.json": string(must(JSON()))} {
		if err := compiler.AddResource(url, must(jsonschema.UnmarshalJSON(strings.NewReader(text)))); err != nil {
			t.Fatal(err)
		}
	}
	compiled := must(compiler.Compile("file:///shoal.json"))
	return func(file string) error {
		var value any
		if err := yaml.Unmarshal([]byte(file), &value); err != nil {
			t.Fatal(err)
		}
		return compiled.Validate(value)
	}
}

func withLabels(labels string) string {
	return "services: {web: {image: a, deploy: {labels: " + labels + "}}}"
}

func TestSchemaFindsMistakes(t *testing.T) {
	validate := validator(t)
	for file, isValid := range map[string]bool{
		withLabels(`{shoal.http: a.example.com, shoal.http.port: 80, other: x}`):   true,
		withLabels(`{shoal.stay: true, shoal.stopped: "No", shoal.idle: 1d12h}`):   true,
		withLabels(`{shoal.ready: "${READY}", shoal.http.header.X-Frame: DENY}`):   true,
		withLabels(`[shoal.http=a.example.com, "shoal.${NAME}=1", a=shoal.wrong]`): true,
		withLabels(`{shoal.htttp: a.example.com}`):                                 false,
		withLabels(`["shoal.htttp=${DOMAIN}"]`):                                    false,
		withLabels(`{shoal.ready: later}`):                                         false,
		withLabels(`{shoal.stay: maybe}`):                                          false,
		withLabels(`{shoal.idle: 15}`):                                             false,
		withLabels(`{shoal.http.port: http}`):                                      false,
		withLabels(`{shoal.copies: 2}`):                                            false,
		`services: {web: {labels: {shoal.htttp: a}}}`:                              false,
		`services: {web: {imgae: a}}`:                                              false,
		`volumes: {data: {labels: {shoal.copies: 2}}, empty: }`:                    true,
		`volumes: {data: {labels: {shoal.http: a}}}`:                               false,
		`x-shoal-paths: {./data: copy}`:                                            true,
		`x-shoal-paths: {./data: bind}`:                                            false,
		`x-shoal-path: {./data: copy}`:                                             false,
	} {
		if err := validate(file); (err == nil) != isValid {
			t.Errorf("%s: valid is %v, but got %v", file, isValid, err)
		}
	}
}

func TestExamplesAreValid(t *testing.T) {
	validate := validator(t)
	paths := must(filepath.Glob("../../../examples/*/compose.yaml"))
	if len(paths) == 0 {
		t.Fatal("found no examples")
	}
	for _, path := range paths {
		if err := validate(string(must(os.ReadFile(path)))); err != nil {
			t.Errorf("%s: %v", path, err)
		}
	}
}

// The schema reads the descriptions of values, so it must agree with the code that parses them.
func TestSchemaAgreesWithTheParsers(t *testing.T) {
	validate := validator(t)
	check := func(l label, file func(labels string) string, isAccepted func(map[string]string) bool) {
		if l.meaning == "" {
			t.Errorf("label %s has no description", l.name)
		}
		for _, value := range append(l.choices(), l.examples()...) {
			if !isAccepted(map[string]string{l.name: value}) {
				t.Errorf("the schema offers %s=%s, which the cluster refuses", l.name, value)
			}
		}
		if isAccepted(map[string]string{l.name: "?"}) {
			return // Another package parses this label, or it takes any text.
		}
		for _, value := range append(l.examples(), "true", "False", "on", "t", "0", "2", "90s", "1.5h", "2w", "auto", "never", "private", "v1") {
			if err := validate(file("{" + l.name + `: "` + value + `"}`)); err != nil && isAccepted(map[string]string{l.name: value}) {
				t.Errorf("the schema refuses %s=%s, which the cluster accepts", l.name, value)
			}
		}
	}
	for _, l := range serviceLabels() {
		check(l, withLabels, func(labels map[string]string) bool {
			_, err := api.ReadSettings(labels)
			return err == nil
		})
	}
	for _, l := range volumeLabels() {
		file := func(labels string) string { return "volumes: {data: {labels: " + labels + "}}" }
		check(l, file, func(labels map[string]string) bool { return len(api.VolumeLabelProblems(labels)) == 0 })
	}
}
