package compose

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

func builtStack(t *testing.T, dir, text string) (*Stack, []string) {
	t.Helper()
	p, err := Load(t.Context(), Input{Name: "st", Files: []string{"-"}, Stdin: strings.NewReader(text), Dir: dir, Env: map[string]string{"A": "1", "KEY": "sesame"}})
	if err != nil {
		t.Fatal(err)
	}
	s, err := p.Stack("st")
	if err != nil {
		t.Fatal(err)
	}
	return s, p.Warnings
}

func TestBuild(t *testing.T) {
	dir := t.TempDir()
	s, warnings := builtStack(t, dir, `
services:
  web:
    build:
      context: app
      dockerfile: ../web.Dockerfile
      args: [A, UNSET, B=2]
      secrets: [{source: key, target: id}]
      network: none
      platforms: [linux/arm/v7]
      extra_hosts: ["db:10.0.0.1"]
      target: run
      pull: true
`+"secrets: {key: {environment: KEY}}")
	want := &Build{
		Context: filepath.Join(dir, "app"), File: filepath.Join(dir, "web.Dockerfile"), Platforms: []string{"linux/arm/v7"}, Pull: true,
		Secrets:      map[string]secret.Bytes{"id": secret.NewBytes([]byte("sesame"))},
		BuildOptions: api.BuildOptions{Target: "run", Args: map[string]string{"A": "1", "B": "2"}, NoNetwork: true, ExtraHosts: []string{"db:10.0.0.1"}},
	}
	if diff := cmp.Diff(want, s.Services[0].Build); diff != "" || len(warnings) > 0 {
		t.Error(diff, warnings)
	}
}

func TestSecretsOfBuildsAreNotStored(t *testing.T) {
	s, _ := builtStack(t, t.TempDir(), `
services:
  web: {build: {secrets: [build, both]}, secrets: [both]}
  tool: {build: {secrets: [unused]}, profiles: [other]}
secrets: {unused: {environment: KEY}, build: {environment: KEY}, both: {environment: KEY}}`)
	if len(s.Secrets) != 1 || s.Secrets[0].Name != "st_both" {
		t.Errorf("got %+v", s.Secrets)
	}
}

func TestIgnoredBuilds(t *testing.T) {
	p, err := Load(t.Context(), Input{Name: "st", Files: []string{"-"}, Dir: t.TempDir(), Stdin: strings.NewReader(`services:
  a: {build: .}
  b: {build: ., image: x}
  c: {build: ., image: x, pull_policy: build}
  d: {image: x}`)})
	if err != nil {
		t.Fatal(err)
	}
	if got := p.IgnoredBuilds(); len(got) != 2 || !strings.HasPrefix(got[0], "<stdin>:3: services.b.build is ignored") {
		t.Errorf("got %q", got)
	}
}

// An unsupported or invalid build section must only fail the build. Deploying the service's existing image
// must still work.
func TestBuildRefusedOnlyWhenBuilt(t *testing.T) {
	for build, want := range map[string]string{
		"{ssh: [default]}":                              "<stdin>:2: services.base.build.ssh is not supported",
		"{contxt: .}":                                   "there is no such field; did you mean context?",
		"{network: host}":                               `"host" is not available to builds`,
		"{privileged: true}":                            "builds cannot run with extra privileges",
		"https://example.com/a.tar.gz":                  "the archive a.tar.gz cannot be a build context",
		"'https://example.com/a.git#main:../b'":         "outside the git repository",
		"{additional_contexts: [a=oci-layout://x]}":     "additional_contexts.a: oci-layout:// is not supported",
		"{additional_contexts: ['a=service:none']}":     "service:none names a service that is not defined",
		"{additional_contexts: ['a=docker-image://A']}": "is not a valid image name",
		"{dockerfile: a, dockerfile_inline: b}":         "remove one of them",
		"{platforms: [arm64]}":                          `"arm64" must be a platform`,
		"{secrets: [stored]}":                           "secret stored is stored in the cluster",
		"{secrets: [missing]}":                          `undefined secret "missing"`,
	} {
		s, _ := builtStack(t, t.TempDir(), "services:\n  base: {image: x, build: "+build+"}\n  web: {extends: base}\nsecrets: {stored: {external: true}}")
		b := s.Services[1].Build
		if !strings.Contains(fmt.Sprint(b.Refused), want) || !strings.Contains(b.Ignored, "services.web.build is ignored: the service has an image; use --build") {
			t.Errorf("%s: refused with %v, ignored with %q", build, b.Refused, b.Ignored)
		}
	}
}

func TestRefusedFieldsOfBuilds(t *testing.T) {
	for _, f := range Fields {
		name, ok := strings.CutPrefix(f.Path, "services.*.build.")
		if !ok || f.Support != Refused {
			continue
		}
		build := "{" + name + ": [x]}"
		if field, ok := strings.CutPrefix(name, "secrets[]."); ok {
			build, name = "{secrets: [{source: key, "+field+": '0400'}]}", "secrets[0]."+field
		}
		s, _ := builtStack(t, t.TempDir(), "services: {web: {build: "+build+"}}\nsecrets: {key: {environment: KEY}}")
		if got, want := fmt.Sprint(s.Services[0].Build.Refused), "<stdin>:1: services.web.build."+name+" is not supported: "+f.Note; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
