package compose

import (
	"os"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/compose/encrypted"
)

func TestEncryptedFiles(t *testing.T) {
	read := func(name string) string {
		data, err := os.ReadFile("encrypted/testdata/" + name)
		if err != nil {
			t.Fatal(err)
		}
		return string(data)
	}
	keys := &encrypted.Keys{}
	if err := keys.Add("test", secret.New(read("keys.txt"))); err != nil {
		t.Fatal(err)
	}
	fromWindows := "\uFEFF" + strings.ReplaceAll(read("all.yaml"), "\n", "\r\n")
	dir := folder(t, map[string]string{
		"s.yml":  "services: {web: {image: web, env_file: web.env}}\nsecrets: {s: {file: s.yaml}}\nconfigs: {c: {file: s.yaml}}",
		"s.yaml": fromWindows, "web.env": strings.ReplaceAll(read("all.env"), "\n", "\r"), "vars.age": encryptedWith(t, read("keys.txt"), "USER=shop\n"),
	})
	hasUser := func(s *Stack) bool {
		return slices.Contains(s.Services[0].Spec.TaskTemplate.ContainerSpec.Env, "USER=shop")
	}
	warns := func(warnings string, wants ...string) {
		t.Helper()
		for _, want := range wants {
			if !strings.Contains(warnings, want) {
				t.Errorf("no %q in\n%s", want, warnings)
			}
		}
	}

	in := Input{Files: []string{"s.yml"}, Dir: dir}
	stack, warnings, err := converted(t, in)
	if err != nil || string(stack.Secrets[0].Data) != fromWindows || hasUser(stack) {
		t.Fatalf("without keys: %v, %+v", err, stack)
	}
	warns(warnings, "s.yaml is encrypted with SOPS, and is stored encrypted: add --decrypt", "web.env is encrypted with SOPS, and its values stay encrypted")

	in.EnvFiles = []string{"vars.age"}
	if _, _, err := converted(t, in); err == nil || !strings.Contains(err.Error(), "vars.age is encrypted with age: add the flag --decrypt") {
		t.Errorf("variables without keys: %v", err)
	}

	in.Keys = keys
	stack, warnings, err = converted(t, in)
	if err != nil || string(stack.Secrets[0].Data) != read("all.yaml.want") || string(stack.Configs[0].Data) != fromWindows || !hasUser(stack) {
		t.Fatalf("with keys: %v, %+v", err, stack)
	}
	warns(warnings, "only secrets are decrypted", "web.env was decrypted")

	in.Keys, in.EnvFiles = &encrypted.Keys{}, nil
	if _, _, err := converted(t, in); err == nil || !strings.Contains(err.Error(), "s.yaml: the file is encrypted for age1") {
		t.Errorf("without a key that fits: %v", err)
	}
}

// encryptedWith returns a text that is encrypted for the first age key in a key file.
func encryptedWith(t *testing.T, keyFile, text string) string {
	t.Helper()
	identities, err := age.ParseIdentities(strings.NewReader(keyFile))
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	w, err := age.Encrypt(&out, identities[0].(*age.X25519Identity).Recipient())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.Write([]byte(text)); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return out.String()
}
