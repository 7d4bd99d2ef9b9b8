package compose

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/compose/encrypted"
)

func encryptedSample(t *testing.T, name string) string {
	t.Helper()
	data, err := os.ReadFile("encrypted/testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// loadAfter converts a project as the deployment that follows last does.
func loadAfter(t *testing.T, in Input, last *api.ComposeSources) (*api.ComposeSources, []api.Question) {
	t.Helper()
	in.Name = "st"
	in.Cluster = func(string) *ClusterInputs {
		return &ClusterInputs{
			StackInputs: api.StackInputs{Supported: true, DataFrom: last.DataFrom, EnvFiles: last.EnvFiles},
			Fetch:       func(api.InputRequest) (api.InputValues, error) { return api.InputValues{EnvFiles: last.EnvFiles}, nil },
		}
	}
	p, err := Load(t.Context(), in)
	if err != nil {
		t.Fatal(err)
	}
	stack, err := p.Stack("st")
	if err != nil {
		t.Fatal(err)
	}
	return stack.Sources, p.Questions()
}

func TestForgottenDecryption(t *testing.T) {
	keys := &encrypted.Keys{}
	if err := keys.Add("test", secret.New(encryptedSample(t, "keys.txt"))); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		compose, file string
		envFiles      []string
	}{
		"secret":   {compose: "services: {web: {image: web, secrets: [s]}}\nsecrets: {s: {file: all.yaml}}", file: "all.yaml"},
		"env_file": {compose: "services: {web: {image: web, env_file: all.env}}", file: "all.env"},
		"variable": {compose: "services: {web: {image: web, environment: [A=$PASSWORD]}}", file: "all.env", envFiles: []string{"all.env"}},
		"variable in a secret": {
			compose: "services: {web: {image: web, secrets: [s]}}\nsecrets: {s: {environment: PASSWORD}}", file: "all.env", envFiles: []string{"all.env"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := folder(t, map[string]string{"s.yml": c.compose, c.file: encryptedWith(t, encryptedSample(t, "keys.txt"), "PASSWORD=sesame\n")})
			without := Input{Files: []string{"s.yml"}, Dir: dir, EnvFiles: c.envFiles}
			with := without
			with.Keys = keys

			plain, _ := loadAfter(t, with, &api.ComposeSources{})
			if _, questions := loadAfter(t, with, plain); len(questions) > 0 {
				t.Errorf("with keys again: %v", questions)
			}
			// Only SOPS makes an env file that is valid without decryption.
			if err := os.WriteFile(filepath.Join(dir, c.file), []byte(encryptedSample(t, c.file)), 0o600); err != nil {
				t.Fatal(err)
			}
			if _, questions := loadAfter(t, without, &api.ComposeSources{}); len(questions) != 1 {
				t.Errorf("in a first deployment without keys: %v", questions)
			}
			ciphertext, questions := loadAfter(t, without, plain)
			if len(questions) != 1 || questions[0].Subject != c.file || !strings.Contains(questions[0].Text, "add --decrypt") {
				t.Errorf("without keys: %v", questions)
			}
			// The cluster does not store a variable that only fills a secret, and no task can decrypt such a part of a file.
			if _, questions := loadAfter(t, without, ciphertext); (len(questions) > 0) != (name == "variable in a secret") {
				t.Errorf("without keys again: %v", questions)
			}

			// A checkout without the file keeps the values, and what is known about them.
			if err := os.Remove(filepath.Join(dir, c.file)); err != nil {
				t.Fatal(err)
			}
			kept, _ := loadAfter(t, without, plain)
			if kept.DataFrom["s"] != plain.DataFrom["s"] {
				t.Errorf("without the file, the secret is from %q, want %q", kept.DataFrom["s"], plain.DataFrom["s"])
			}
		})
	}
}

func TestImportOfCiphertext(t *testing.T) {
	values, _, err := ImportEnvFile("all.env", []byte(encryptedSample(t, "all.env")), nil)
	if len(values) > 0 || err == nil || !strings.Contains(err.Error(), "--decrypt") {
		t.Errorf("got %d values and the error %v", len(values), err)
	}
}
