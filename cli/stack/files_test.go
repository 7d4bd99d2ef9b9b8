package stack

import (
	"flag"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"shoal/cli/command"
	"shoal/internal/secret"
)

func fileInput(t *testing.T, args ...string) command.Input {
	t.Helper()
	in, set := command.Input{Set: fileFlags()}, flag.NewFlagSet("", flag.ContinueOnError)
	for _, f := range in.Set {
		if err := f.Apply(set); err != nil {
			t.Fatal(err)
		}
	}
	if err := set.Parse(args); err != nil {
		t.Fatal(err)
	}
	in.Args = set.Args()
	return in
}

func TestCheckoutUsesItsOwnKeysAndNoEnvironment(t *testing.T) {
	data, err := filepath.Abs("../compose/encrypted/testdata")
	if err != nil {
		t.Fatal(err)
	}
	keys, err := os.ReadFile(filepath.Join(data, "keys.txt"))
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(data)
	t.Setenv("WHO", "the manager's")
	t.Setenv("COMPOSE_PROFILES", "debug")
	cli := &command.CLI{Err: io.Discard, Checkout: &command.Checkout{Source: "repo@1234", AgeKeys: secret.New(string(keys))}, In: strings.NewReader(`
services: {web: {image: web, environment: ["WHO=${WHO:-nobody}"]}, debug: {image: web, profiles: [debug]}}
secrets: {s: {file: regex.yaml}}`)}
	files, name, err := stackOf(t.Context(), cli, fileInput(t, "--compose-file=-", "shop"))
	if err != nil {
		t.Fatal(err)
	}
	s, err := files.load(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	if len(s.Services) != 1 || !slices.Equal(s.Services[0].Spec.TaskTemplate.ContainerSpec.Env, []string{"WHO=nobody"}) ||
		s.Source != "repo@1234" || !strings.Contains(string(s.Secrets[0].Data), "password: hunter2") {
		t.Errorf("%+v", s)
	}
}

func TestOnlyUsersFetchArtifacts(t *testing.T) {
	for _, cli := range []*command.CLI{{Checkout: &command.Checkout{}}, {Visitor: http.DefaultTransport}} {
		for _, args := range [][]string{{"oci://"}, {"--compose-file=oci://", "shop"}} {
			if _, _, err := stackOf(t.Context(), cli, fileInput(t, args...)); err == nil || !strings.Contains(err.Error(), "cannot be used here") {
				t.Errorf("%q: %v", args, err)
			}
		}
	}
}
