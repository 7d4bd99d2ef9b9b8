package compose

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// projectFolder writes files to a new folder named "My.Shop", and returns its path.
func projectFolder(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "My.Shop")
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// discoverStack loads a project under the name that Discover derives.
func discoverStack(t *testing.T, in Input) (_ *Stack, warnings string, err error) {
	t.Helper()
	if in.Discovery, err = Discover(in); err != nil {
		return nil, "", err
	}
	p, err := Load(t.Context(), in)
	if err != nil {
		return nil, "", err
	}
	stack, err := p.Stack(in.Discovery.Name)
	return stack, strings.Join(p.Warnings, "\n"), err
}

func namesAndImages(stack *Stack) string {
	var list []string
	for _, s := range stack.Services {
		list = append(list, s.Spec.Name+"="+s.Spec.TaskTemplate.ContainerSpec.Image)
	}
	return strings.Join(list, " ")
}

// TestDiscoveryLimits checks that a small .env file cannot make Discover hold more than a stack may have.
func TestDiscoveryLimits(t *testing.T) {
	files := map[string]string{"small.yaml": "{}", "large.yaml": "x-a: &a " + strings.Repeat("a", 1<<16) + "\nx-b: [" + strings.Repeat("*a,", 100) + "]"}
	for _, name := range []string{"A", "B", "C", "D", "E", "F"} {
		files[name] = name + "=" + strings.Repeat("$BIG", 48)
	}
	for dotEnv, want := range map[string]string{
		"COMPOSE_PATH_SEPARATOR=,\nCOMPOSE_FILE=" + strings.Repeat("small.yaml,", maxListedFiles+1): fileVariable,
		"COMPOSE_PATH_SEPARATOR=,\nCOMPOSE_FILE=" + strings.Repeat("large.yaml,", 3):                "16 MiB",
		"COMPOSE_ENV_FILES=" + strings.Repeat("A,", maxListedFiles+1):                               envFilesVariable,
		"COMPOSE_ENV_FILES=A,B,C,D,E,F":                                                             "16 MiB",
	} {
		files[".env"] = dotEnv
		in := Input{Semantics: ComposeSemantics, Dir: projectFolder(t, files), Env: map[string]string{"BIG": strings.Repeat("b", 1<<16)}}
		if _, err := Discover(in); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.60q: got %v, want an error with %q", dotEnv, err, want)
		}
	}
}

func TestDiscovery(t *testing.T) {
	type texts = map[string]string
	const web = "services: {web: {image: 'app:${TAG:-none}'}}"
	const override = "services: {web: {image: override}}"
	const profiles = "services: {web: {image: app}, a: {image: app, profiles: [a]}, b: {image: app, profiles: [b]}}"
	for name, c := range map[string]struct {
		files texts
		in    Input // Dir is relative to the project's folder.
		want  string
		err   string
	}{
		"folder name and .env": {files: texts{"compose.yaml": web, ".env": "export TAG='1' # one"}, want: "myshop_web=app:1"},
		"order of names":       {files: texts{"docker-compose.yml": web, "docker-compose.yaml": override}, want: "myshop_web=app:none"},
		"override file":        {files: texts{"docker-compose.yml": web, "compose.override.yaml": override}, want: "myshop_web=override"},
		"no override with a named file": {
			files: texts{"compose.yaml": web, "compose.override.yaml": override}, in: Input{Files: []string{"compose.yaml"}}, want: "myshop_web=app:none",
		},
		"parent folder": {files: texts{"compose.yaml": web, ".env": "TAG=1", "a/b/x": ""}, in: Input{Dir: "a/b"}, want: "myshop_web=app:1"},
		"no parent folder in a repository": {
			files: texts{"compose.yaml": web, "a/x": ""}, in: Input{Dir: "a", Remote: true}, err: "no Compose file found",
		},
		".env beside a named file": {
			files: texts{"sub/x.yml": web, "sub/.env": "TAG=2", ".env": "TAG=1"}, in: Input{Files: []string{"sub/x.yml"}}, want: "sub_web=app:2",
		},
		"project directory": {
			files: texts{"sub/x.yml": web, "sub/.env": "TAG=2", ".env": "TAG=1"}, in: Input{Files: []string{"sub/x.yml"}, ProjectDir: "."},
			want: "myshop_web=app:1",
		},
		"missing project directory": {files: texts{"compose.yaml": web}, in: Input{ProjectDir: "gone"}, err: "directory gone does not exist"},
		"environment before .env":   {files: texts{"compose.yaml": web, ".env": "TAG=1"}, in: Input{Env: texts{"TAG": "2"}}, want: "myshop_web=app:2"},
		".env is a directory":       {files: texts{"compose.yaml": web, ".env/bin/python": ""}, want: "myshop_web=app:none"},
		".env with BOM and CRLF":    {files: texts{"compose.yaml": web, ".env": "\ufeffTAG=1\r\nOTHER"}, want: "myshop_web=app:1"},
		"env files replace .env": {
			files: texts{"compose.yaml": web, ".env": "COMPOSE_PROJECT_NAME=x", "a": "TAG=a", "b": "TAG=${TAG}b"},
			in:    Input{EnvFiles: []string{"a", "b"}}, want: "myshop_web=app:ab",
		},
		"missing env file":  {files: texts{"compose.yaml": web}, in: Input{EnvFiles: []string{"gone"}}, err: "env file gone"},
		"COMPOSE_ENV_FILES": {files: texts{"compose.yaml": web, ".env": "TAG=1\nCOMPOSE_ENV_FILES=a", "a": "TAG=a"}, want: "myshop_web=app:a"},
		"COMPOSE_DISABLE_ENV_FILE": {
			files: texts{"compose.yaml": web, ".env": "TAG=1"}, in: Input{Env: texts{"COMPOSE_DISABLE_ENV_FILE": "1"}}, want: "myshop_web=app:none",
		},
		"invalid switch": {files: texts{"compose.yaml": web, ".env": "COMPOSE_DISABLE_ENV_FILE=maybe"}, err: "COMPOSE_DISABLE_ENV_FILE=maybe"},
		"COMPOSE_FILE": {
			files: texts{"a.yml": web, "b.yml": override, ".env": "COMPOSE_PATH_SEPARATOR=;\nCOMPOSE_FILE=a.yml;b.yml"}, want: "myshop_web=override",
		},
		"name in the file":      {files: texts{"compose.yaml": "name: Blog-${N:-1}\n" + web}, want: "blog-1_web=app:none"},
		"COMPOSE_PROJECT_NAME":  {files: texts{"compose.yaml": "name: blog\n" + web, ".env": "COMPOSE_PROJECT_NAME=env"}, want: "env_web=app:none"},
		"name from a flag":      {files: texts{"compose.yaml": web, ".env": "COMPOSE_PROJECT_NAME=env"}, in: Input{Name: "flag"}, want: "flag_web=app:none"},
		"invalid name":          {files: texts{"compose.yaml": web, ".env": "COMPOSE_PROJECT_NAME=A.b"}, err: "COMPOSE_PROJECT_NAME=A.b"},
		"folder without a name": {files: texts{"商店/compose.yaml": web}, in: Input{Dir: "商店"}, err: "--project-name"},
		"name as a variable": {
			files: texts{
				"compose.yaml": "include: [more.yml]\nservices: {a: {image: $COMPOSE_PROJECT_NAME}}",
				"more.yml":     "services: {b: {image: $COMPOSE_PROJECT_NAME}}",
			},
			want: "myshop_a=myshop myshop_b=myshop",
		},
		"COMPOSE_PROFILES": {files: texts{"compose.yaml": profiles, ".env": "COMPOSE_PROFILES=x, a"}, want: "myshop_a=app myshop_web=app"},
		"flag replaces COMPOSE_PROFILES": {
			files: texts{"compose.yaml": profiles, ".env": "COMPOSE_PROFILES=a"}, in: Input{Profiles: []string{"b"}}, want: "myshop_b=app myshop_web=app",
		},
		"only profiles": {files: texts{"compose.yaml": "services: {a: {image: app, profiles: [tools]}}"}, err: "(tools)"},
	} {
		t.Run(name, func(t *testing.T) {
			c.in.Dir = filepath.Join(projectFolder(t, c.files), c.in.Dir)
			c.in.Semantics = ComposeSemantics
			stack, _, err := discoverStack(t, c.in)
			switch {
			case c.err != "" && (err == nil || !strings.Contains(err.Error(), c.err)):
				t.Errorf("got the error %v, want %q", err, c.err)
			case c.err == "" && err != nil:
				t.Error(err)
			case c.err == "" && namesAndImages(stack) != c.want:
				t.Errorf("got %s, want %s", namesAndImages(stack), c.want)
			}
		})
	}
}

// TestDiscoveryWithoutDisk checks that a stack from the console gets nothing from the daemon's directory.
func TestDiscoveryWithoutDisk(t *testing.T) {
	dir := projectFolder(t, map[string]string{".env": "TAG=secret"})
	stack, _, err := discoverStack(t, Input{
		Name: "st", Semantics: ComposeSemantics, Alone: true, Dir: dir,
		Files: []string{"-"}, Stdin: strings.NewReader("services: {web: {image: 'app:${TAG:-none}'}}"),
	})
	if err != nil || namesAndImages(stack) != "st_web=app:none" {
		t.Errorf("got %+v, %v", stack, err)
	}
}

func TestSelection(t *testing.T) {
	dir := projectFolder(t, map[string]string{"compose.yaml": `
name: p
services:
  web: {image: a, depends_on: [api], deploy: {replicas: 2}}
  api: {image: a, depends_on: [db]}
  db: {image: a}
  other: {image: a}
  debug: {image: a, profiles: [debug], depends_on: [db]}
`})
	load := func(s Selection) (*Stack, error) {
		stack, _, err := discoverStack(t, Input{Dir: dir, Semantics: ComposeSemantics, Selection: s})
		return stack, err
	}
	for want, selection := range map[string]Selection{
		"p_api=a p_db=a p_other=a p_web=a": {},
		"p_api=a p_db=a p_web=a":           {Services: []string{"web"}},
		"p_web=a":                          {Services: []string{"web"}, NoDeps: true},
		"p_db=a p_debug=a":                 {Services: []string{"debug"}},
	} {
		stack, err := load(selection)
		if err != nil || namesAndImages(stack) != want {
			t.Fatalf("%+v: got %+v, %v, want %s", selection, stack, err, want)
		}
		if !stack.Defines("p_other") || !stack.Defines("p_debug") || stack.Defines("p_gone") {
			t.Errorf("%+v: only services outside the files are orphans, but the unselected services are %v", selection, stack.Unselected)
		}
	}
	stack, err := load(Selection{Services: []string{"web"}, NoDeps: true, Scale: map[string]int{"web": 5}})
	if err != nil || *stack.Services[0].Spec.Mode.Replicated.Replicas != 5 || len(stack.Services[0].After) > 0 {
		t.Errorf("got %+v, %v, want 5 replicas that wait for nothing", stack, err)
	}
	for _, wrong := range []Selection{{Services: []string{"wbe"}}, {Scale: map[string]int{"wbe": 1}}} {
		if _, err := load(wrong); err == nil || !strings.Contains(err.Error(), `"wbe"`) {
			t.Errorf("%+v: got %v", wrong, err)
		}
	}
}

func TestComposeEnvironment(t *testing.T) {
	dir := projectFolder(t, map[string]string{
		"compose.yaml": `
services:
  web:
    image: app
    env_file: [a.env, {path: gone.env, required: false}, {path: raw.env, format: raw}]
    environment: [EMPTY=, PASSED, UNSET, FIRST=environment, "DEFAULT=${NO:-$PASSED$$}"]
`,
		"compose.override.yaml": "services: {web: {env_file: b.env}}",
		".env":                  "EMPTY=full\nPASSED=p",
		"a.env":                 "export QUOTED=\"two words\" # why\nLITERAL='pa$sword'\nPASSED_TOO=${PASSED}",
		"b.env":                 "FIRST=file\nJOINED=\"$QUOTED $FIRST\"",
		"raw.env":               `RAW="$x"`,
	})
	stack, warnings, err := discoverStack(t, Input{Dir: dir, Semantics: ComposeSemantics})
	if err != nil || warnings != "" {
		t.Fatal(warnings, err)
	}
	want := []string{
		"DEFAULT=p$", "EMPTY=", "FIRST=environment", "JOINED=two words environment", "LITERAL=pa$sword", "PASSED=p", "PASSED_TOO=p",
		"QUOTED=two words", `RAW="$x"`, "UNSET",
	}
	if got := stack.Services[0].Spec.TaskTemplate.ContainerSpec.Env; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestEnvFileWarnings checks that env files are not misread in silence with Swarm's semantics.
func TestEnvFileWarnings(t *testing.T) {
	const file = "services: {web: {image: 'app:${TAG:-latest}', env_file: app.env}, extra: {image: app, profiles: [more]}}"
	for name, c := range map[string]struct {
		dotEnv, appEnv string
		read           bool // true if --env-file names .env
		services, env  string
		warning        []string
	}{
		"unread .env":       {dotEnv: "TAG=1", services: "st_web=app:latest", warning: []string{".env", "TAG", "shoal up"}},
		"unread profiles":   {dotEnv: "COMPOSE_PROFILES=more", services: "st_web=app:latest", warning: []string{"COMPOSE_PROFILES", "shoal up"}},
		"unrelated .env":    {dotEnv: "OTHER=1", services: "st_web=app:latest"},
		"profiles":          {dotEnv: "TAG=1\nCOMPOSE_PROFILES=more", read: true, services: "st_extra=app st_web=app:1"},
		"dollar in a value": {dotEnv: "# $a\nTAG=pa$sword", read: true, services: "st_web=app:pa", warning: []string{".env:2:", "single quotes"}},
		"unset reference":   {dotEnv: "A=${B:-1}\nTAG=${A}${GONE}", read: true, services: "st_web=app:1", warning: []string{".env:2:", "GONE"}},
		"export":            {appEnv: "export A=1", services: "st_web=app:latest", env: "A=1"},
		"literal syntax": {
			appEnv: "A=\"sword\"\nB=1 # why\nC=1 \nD=a#b", services: "st_web=app:latest", env: `A="sword",B=1 # why,C=1 ,D=a#b`,
			warning: []string{"quotes become part of the value of A,", "comments become part of the value of B,", "spaces become part of the value of C,"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			in := Input{Name: "st", Files: []string{"c.yml"}, Dir: projectFolder(t, map[string]string{"c.yml": file, ".env": c.dotEnv, "app.env": c.appEnv})}
			if c.read {
				in.EnvFiles = []string{".env"}
			}
			stack, warnings, err := discoverStack(t, in)
			if err != nil {
				t.Fatal(err)
			}
			env := strings.Join(stack.Services[len(stack.Services)-1].Spec.TaskTemplate.ContainerSpec.Env, ",")
			if namesAndImages(stack) != c.services || env != c.env {
				t.Errorf("got %s with %s, want %s with %s", namesAndImages(stack), env, c.services, c.env)
			}
			missing := slices.ContainsFunc(c.warning, func(part string) bool { return !strings.Contains(warnings, part) })
			if missing || len(c.warning) == 0 && warnings != "" || strings.Contains(warnings, "sword") {
				t.Errorf("got the warnings %q, want %q and no value", warnings, c.warning)
			}
		})
	}
}
