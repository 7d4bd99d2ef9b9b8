package stack

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

func TestCheckoutUsesItsOwnKeysAndNoEnvironment(t *testing.T) {
	data, err := filepath.Abs("../../service/compose/encrypted/testdata")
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
	cli := &command.CLI{Err: io.Discard, In: strings.NewReader(`
services: {web: {image: web, environment: ["WHO=${WHO:-nobody}"]}, debug: {image: web, profiles: [debug]}}
secrets: {s: {file: regex.yaml}}`)}
	job := api.GitJob{GitSpec: api.GitSpec{URL: "repo", Path: ".", Files: []string{"-"}}, Commit: "1234", Keys: secret.New(string(keys))}
	files, err := commitFiles(cli, job)
	if err != nil {
		t.Fatal(err)
	}
	s, err := files.load(t.Context(), "shop")
	if err != nil {
		t.Fatal(err)
	}
	if len(s.Services) != 1 || !slices.Equal(s.Services[0].Spec.TaskTemplate.ContainerSpec.Env, []string{"WHO=nobody"}) ||
		s.Source != job.Source("1234") || !strings.Contains(string(s.Secrets[0].Data), "password: hunter2") {
		t.Errorf("%+v", s)
	}
}

func TestOnlyUsersFetchArtifacts(t *testing.T) {
	_, err := commitFiles(&command.CLI{}, api.GitJob{GitSpec: api.GitSpec{Path: ".", Files: []string{"a.yml,oci://"}}})
	if err == nil || !strings.Contains(err.Error(), "cannot be used here") {
		t.Errorf("got %v", err)
	}
}
