package compose

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func fromArtifact(a *Artifact, dir string, overrides ...string) Input {
	return Input{Files: append([]string{"a"}, overrides...), Artifacts: map[string]*Artifact{"a": a}, Dir: dir, Remote: true}
}

func artifactOf(file string, more ...Layer) *Artifact {
	return &Artifact{Name: "oci://r/shop:1", Layers: append([]Layer{{StackFile, "compose.yaml", []byte(file)}}, more...)}
}

func TestArtifactsReadNoFilesOfTheUser(t *testing.T) {
	dir := folder(t, map[string]string{"mine": "A=1", "mine.yml": "services: {web: {image: mine}}"})
	base := Layer{ExtendedFile, "base.yml", []byte(`services: {files: {image: web, env_file: mine}, loop: {extends: loop}, home: {image: web, volumes: ["~/x:/x"]}}`)}
	const none = "is not allowed to read local files"
	for file, want := range map[string]string{
		"services: {web: {image: web, env_file: mine}}":                       none,
		"services: {web: {image: web, env_file: [{path: DIR/mine}]}}":         none,
		"services: {web: {image: web, env_file: '${F:-DIR/mine}'}}":           none,
		"x-e: &e {env_file: DIR/mine}\nservices: {web: {<<: *e, image: web}}": none,
		"x-k: &k env_file\nservices: {web: {image: web, *k : mine}}":          none,
		"services: {web: {image: web}}\nsecrets: {s: {file: DIR/mine}}":       none,
		"services: {web: {image: web}}\n---\nconfigs: {c: {file: ./mine}}":    none,
		"services: {web: {extends: {file: DIR/mine.yml, service: web}}}":      none,
		"services: {web: {extends: {file: base.yml, service: files}}}":        none,
		"services: {web: {extends: {file: base.yml, service: loop}}}":         "extends is circular",
		"services: {web: {extends: {file: base.yml, service: home}}}":         "is a relative path",
		"services: {web: {extends: {file: base.yml}}}":                        "does not name a service",
		"services: {web: {image: web, !!binary ZW52X2ZpbGU=: mine}}":          none,
		"services: {web: {image: web, !other env_file: mine}}":                "a YAML key must be a plain string",
		"services: {web: {image: web, label_file: mine}}":                     "label_file is not supported in an OCI artifact",
		"include: [mine.yml]":                                "include is not supported in a Compose OCI artifact",
		"services: {web: {image: web, volumes: ['.:/src']}}": "is a relative path",
		"# nothing": "has no Compose file",
	} {
		a := artifactOf(strings.ReplaceAll(file, "DIR", filepath.ToSlash(dir)), base)
		if _, _, err := converted(t, fromArtifact(a, dir)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", file, err, want)
		}
	}
}

// The Compose library ignores a !reset tag nested below !override, and a !!null tag on a list. These tags
// must not hide references to local files.
func TestTagsHideNoFilesInArtifacts(t *testing.T) {
	dir := folder(t, map[string]string{"mine": "A=s3cret", "null": "A=s3cret", "mine.yml": "services: {mine: {image: s3cret}}"})
	for _, file := range []string{
		"services: {web: {image: web}}\nconfigs: !override {c: {file: !reset mine}}",
		"services: {web: {image: web}}\nsecrets: {s: !override {file: !reset null}}",
		"services: {web: !override {image: web, env_file: !reset mine}}",
		"services: {web: {image: web, env_file: !override [!reset mine]}}",
		"services: {web: !override {image: web, label_file: !reset [mine]}}",
		"services: {web: {image: web, env_file: !!null [mine]}}",
		"services: {web: {image: web, label_file: !!null [mine]}}",
		"include: !!null [mine.yml]",
		"!override {include: !reset [mine.yml]}",
	} {
		stack, _, err := converted(t, fromArtifact(artifactOf(file), dir))
		if err != nil {
			continue
		}
		text, _ := json.Marshal(stack)
		for _, o := range stack.Secrets {
			text = append(text, o.Data...)
		}
		for _, o := range stack.Configs {
			text = append(text, o.Data...)
		}
		if strings.Contains(string(text), "s3cret") {
			t.Errorf("%s: has read a file of the user", file)
		}
	}
}

func TestResetInArtifacts(t *testing.T) {
	a := artifactOf("services: {web: {image: web, env_file: gone, ports: ['80:80'], deploy: {labels: {a: b}}}, db: {image: db}}",
		Layer{StackFile, "prod.yaml", []byte("services: {web: {env_file: !reset [], ports: !reset null, deploy: !reset {}}, db: !reset {}}")})
	stack, _, err := converted(t, fromArtifact(a, t.TempDir()))
	if err != nil {
		t.Fatal(err)
	}
	if web := stack.Services[0].Spec; len(stack.Services) != 1 || len(web.EndpointSpec.Ports) > 0 || web.Labels["a"] != "" {
		t.Errorf("%+v", stack.Services)
	}
}

func TestArtifactsDoNotExpandWithoutBound(t *testing.T) {
	a := artifactOf("x-a: &a " + strings.Repeat("a", 1<<20) + "\nx-b: [" + strings.Repeat("*a ,", 50_000) + "]")
	if _, _, err := converted(t, fromArtifact(a, t.TempDir())); err == nil || !strings.Contains(err.Error(), "16 MiB after expanding YAML aliases") {
		t.Error(err)
	}
}

func TestOverridesOfArtifactsReadFiles(t *testing.T) {
	dir := folder(t, map[string]string{
		"prod/over.yml": "services: {web: {env_file: web.env}}\nsecrets: {db: {file: db.txt}}", "prod/web.env": "B=mine", "prod/db.txt": "s3cret",
	})
	a := artifactOf("services: {web: {image: web, build: ., env_file: web.env}}\nsecrets: {db: {file: db.txt}}", Layer{EnvFile, "web.env", []byte(`A="theirs"`)})
	stack, warnings, err := converted(t, fromArtifact(a, dir, "prod/over.yml"))
	if err != nil {
		t.Fatal(err)
	}
	if env := stack.Services[0].Spec.TaskTemplate.ContainerSpec.Env; !slices.Equal(env, []string{"A=theirs", "B=mine"}) || string(stack.Secrets[0].Data) != "s3cret" {
		t.Errorf("%q and %q", env, stack.Secrets[0].Data)
	}
	if !strings.Contains(warnings, "services.web.build is ignored") {
		t.Errorf("warnings: %s", warnings)
	}
}

func TestPackedStacksAreTheSame(t *testing.T) {
	dir := folder(t, map[string]string{
		"s.yml": `
x-common: &common {env_file: web.env, configs: [conf]}
services:
  web:
    <<: *common
    extends: {file: lib/base.yml, service: app}
    environment: {DOMAIN: "${DOMAIN:?}", UNSET: }
    command: >
      folded
      text
  worker: {<<: *common, image: "worker:${TAG:-1}"}
configs:
  conf: {file: conf}
`,
		"prod.yml":     "services: {worker: {env_file: [{path: web.env}, {path: absent, required: false}], configs: !reset []}}",
		"lib/base.yml": "services: {app: {extends: root, user: app}, root: {image: web, env_file: base.env}, private: {image: hidden}}",
		"lib/base.env": "\uFEFFBASE=1\r\n", "web.env": `QUOTED="a b"`, "conf": "  indented\r\n\t$host ${x} é\u2028\n\n",
	})
	local := Input{Files: []string{"s.yml", "prod.yml"}, Dir: dir}
	packed, err := Pack(t.Context(), local, true)
	if err != nil {
		t.Fatal(err)
	}
	for _, layer := range packed.Layers {
		if text := layer.Name + string(layer.Data); strings.Contains(text, "hidden") || strings.Contains(text, dir) {
			t.Errorf("published: %s", text)
		}
	}
	remote := fromArtifact(&packed.Artifact, t.TempDir())
	local.Env = map[string]string{"DOMAIN": "example.com"}
	remote.Env = local.Env
	want, _, err := converted(t, local)
	if err != nil {
		t.Fatal(err)
	}
	got, _, err := converted(t, remote)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want.Services, got.Services) + cmp.Diff(want.Configs, got.Configs); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff(map[string]string{"web": "web"}, packed.Images) + cmp.Diff([]string{"worker"}, packed.Unpinned); diff != "" {
		t.Error(diff)
	}
}

func TestPackRefuses(t *testing.T) {
	for file, want := range map[string]string{
		"services: {web: {build: .}}":                                         "services.web has no image",
		"services: {web: {image: web, profiles: [x], volumes: ['./a:/a']}}":   "is a relative path",
		"services: {web: {image: web, env_file: text}}":                       "text may contain credentials",
		"services: {web: {image: web, env_file: $F}}":                         "depends on the variables or home directory of the user who deploys",
		"services: {web: {image: web, environment: [DB_PASSWORD=hunter2]}}":   "DB_PASSWORD: the value looks like a credential",
		"services: {web: {image: web, environment: {DB: 'pg://u:p@db/x'}}}":   "DB: the value looks like a credential",
		"services: {web: {image: web}}\nsecrets: {s: {file: text}}":           "secrets are never published",
		"services: {web: {image: web}}\nconfigs: {c: {file: binary}}":         "is not UTF-8 text",
		"services: {web: {image: web}}\nconfigs: {c: {file: key}}":            "key contains a private key",
		"include: [other.yml]":                                                "include: a Compose file that uses include cannot be published",
		"services: {web: {image: web, stop_grace_period: '${WAIT:?}'}}":       "give an example value with --set",
		"services: {web: {extends: {file: s.yml, service: web}, image: a}}":   "extends is circular",
		"services: {web: {image: web, environment: {PASSWORD_FILE: /run/s}}}": "",
	} {
		dir := folder(t, map[string]string{"s.yml": file, "text": "A=1", "binary": "\xff\x00", "key": "-----BEGIN PRIVATE KEY-----"})
		_, err := Pack(t.Context(), Input{Files: []string{"s.yml"}, Dir: dir}, false)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", file, err, want)
		}
	}
}
