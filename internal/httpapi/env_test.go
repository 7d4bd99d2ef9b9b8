package httpapi

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/compose"
)

// renderInProcess is a control.Sandbox that confines nothing.
func renderInProcess(ctx context.Context, job api.RenderJob) (result api.RenderResult, err error) {
	root, err := os.MkdirTemp("", "render")
	if err != nil {
		return result, err
	}
	defer os.RemoveAll(root)
	stack, err := compose.Render(ctx, root, job)
	if err != nil {
		return api.RenderResult{Problem: err.Error()}, nil
	}
	result.Stack, err = json.Marshal(stack)
	return result, err
}

func (u projectUser) spec(service string) swarm.ServiceSpec {
	u.Helper()
	s, ok := u.store.View().Services.One(store.ByName, service)
	if !ok {
		u.Fatalf("there is no service %s", service)
	}
	return s.Spec
}

// hasEnv checks all variables of a service.
func (u projectUser) hasEnv(service string, want ...string) {
	u.Helper()
	got := slices.Sorted(slices.Values(u.spec(service).TaskTemplate.ContainerSpec.Env))
	if !slices.Equal(got, want) {
		u.Fatalf("%s has %q, want %q", service, got, want)
	}
}

// hasSecret checks the data of the first secret of a service.
func (u projectUser) hasSecret(service, want string) {
	u.Helper()
	v := u.store.View()
	f, _ := v.Secrets.Get(u.spec(service).TaskTemplate.ContainerSpec.Secrets[0].SecretID)
	if got, _ := f.Join(v.Chunks.Get); string(got) != want {
		u.Fatalf("the secret of %s has %q, want %q", service, got, want)
	}
}

func (u projectUser) remove(names ...string) {
	for _, name := range names {
		if err := os.Remove(filepath.Join(u.root, name)); err != nil {
			u.Fatal(err)
		}
	}
}

// token returns the global flag for a new token.
func (u projectUser) token(flags string) string {
	u.Helper()
	for word := range strings.FieldsSeq(u.output(".", "token create "+flags, 0)) {
		if strings.HasPrefix(word, "shoal_") {
			return "--token " + word + " "
		}
	}
	u.Fatal("the command has printed no token")
	return ""
}

const envProject = `
services:
  web:
    image: web:${TAG:-1}
    ` + idle + `
    environment: {URL: "${URL}", MODE: "${MODE:-slow}"}
    ports: ["${PORT:-8080}:80"]
    depends_on: [db]
  db:
    image: db
    ` + idle + `
    secrets: [password]
  other: {image: other, ` + idle + `}
secrets:
  password: {environment: PASSWORD}
`

func newEnvUser(t *testing.T) projectUser {
	return newProjectUser(t, map[string]string{
		"shop/compose.yaml": envProject,
		"shop/.env":         "HOST=first-host\nURL=db://${HOST}/shop\nPASSWORD=first-password\nCLOUD_KEY=unrelated-key\n",
	})
}

func TestEnvRedeploysWithoutFiles(t *testing.T) {
	u := newEnvUser(t)
	u.run("shop", "up --pull never", 0)
	if recorded, _ := json.Marshal(slices.Collect(u.store.View().StackSources.All())); strings.Contains(string(recorded), "unrelated-key") ||
		strings.Contains(string(recorded), "first-password") {
		t.Errorf("the cluster has recorded values that are in no spec: %s", recorded)
	}
	u.run(".", "service update -d --env-add BY_HAND=1 --image web:hotfix --no-resolve-image shop_web", 0)

	u.run(".", "env set --stack shop --dry-run HOST=second-host", 0, "environment.URL", "!second-host")
	u.run(".", "env set --stack shop HOST=second-host PORT=9090", 0, "set HOST, PORT", "Updating service shop_web", "!shop_other", "!by hand", "!returns from")
	u.hasEnv("shop_web", "BY_HAND=1", "MODE=slow", "URL=db://second-host/shop")
	web := u.spec("shop_web")
	if port, image := web.EndpointSpec.Ports[0].PublishedPort, web.TaskTemplate.ContainerSpec.Image; port != 9090 || image != "web:hotfix" {
		t.Errorf("the service has port %d and image %s", port, image)
	}
	u.hasSecret("shop_db", "first-password")

	u.run(".", "env set --stack shop PORT=no-number", 1, "were not changed", "!no-number")
	u.run(".", "env set --stack shop PASSWORD=second-password SPARE=1", 0, "Updating service shop_db", "!shop_web", "do not use SPARE")
	u.hasSecret("shop_db", "second-password")
	u.run(".", "env rm --stack shop PASSWORD", 1, "PASSWORD is not set")
	u.run(".", "env rm --stack shop PORT", 0)
	if port := u.spec("shop_web").EndpointSpec.Ports[0].PublishedPort; port != 8080 {
		t.Errorf("without the variable, the port is %d", port)
	}
	u.run(".", "stack history --no-trunc shop", 0, "variables: PASSWORD", "!second-password")
	u.run("shop", "env ls", 0, "HOST", "deployed", "unused", "!second-")

	u.run("shop", "up --pull never --dry-run", 0, `variable HOST from "shoal env" instead of its value in .env`, "!second-")
	u.run("shop", "up --pull never", 0, "reverts what was changed by hand: environment.BY_HAND")
	u.hasEnv("shop_web", "MODE=slow", "URL=db://second-host/shop")
	u.hasSecret("shop_db", "second-password")
}

func TestEnvRefusesWhatCannotBeDeployed(t *testing.T) {
	u := newEnvUser(t)
	u.write("shop/compose.override.yaml", `services: {other: {volumes: ["${DATA:-/srv/a}:/data"]}}`)
	u.run("shop", "up --pull never", 0)
	u.run(".", "service create -d --name taken --replicas 0 --no-resolve-image -p 9000:80 web", 0)
	u.run("shop", "env set PORT=9000", 1, "already in use")
	u.run("shop", "env set DATA=/srv/b", 1, "what service shop_other mounts", "--no-deploy")
	u.run("shop", "env set COMPOSE_FILE=x", 1, "cannot be stored")
	u.run("shop", "env set 1A=x", 1, "invalid variable name")
	u.run("shop", "env rm MISSING", 1, "not found")
	u.run("shop", "env ls", 0, "!PORT", "!DATA")
	u.run("shop", "env set --no-deploy DATA=/srv/b MODE=fast", 0, "!Updating")
	u.run(".", "env set URL=x", 1, "--stack")
	u.run("shop", "up --pull never", 0, `Using variables from "shoal env": DATA, MODE`)
	u.hasEnv("shop_web", "MODE=fast", "URL=db://first-host/shop")
}

func TestEnvGenerateAndRollBack(t *testing.T) {
	u := newEnvUser(t)
	u.run("shop", "env set --generate PASSWORD", 0, "generated PASSWORD")
	password := strings.TrimSpace(u.output("shop", "env ls --reveal --format {{.Value}} PASSWORD", 0))
	if len(password) != 64 {
		t.Fatalf("generated %q", password)
	}
	u.run("shop", "up --pull never", 0, "!"+password)
	u.run("shop", "env set --generate PASSWORD", 0, "kept PASSWORD", "!Updating")
	u.run("shop", "env set MODE=fast PASSWORD=rotated", 0)
	u.run("shop", "env set --no-deploy TAG=2", 0)

	u.run("shop", "stack rollback shop", 0, "Restoring variables MODE, PASSWORD")
	u.hasEnv("shop_web", "MODE=slow", "URL=db://first-host/shop")
	u.hasSecret("shop_db", password)
	u.run("shop", "env ls --reveal", 0, password, "!MODE", "TAG", "pending")
	u.run("shop", "stack rollback --to 2 shop", 0)
	u.run("shop", "env ls --reveal", 0, "rotated", "fast")

	u.write("shop/compose.override.yaml", `services: {other: {environment: {M: "${MODE:?}"}}}`)
	u.run("shop", "down --volumes", 0)
	u.run("shop", "env ls", 0, "PASSWORD")
}

func TestRollbackKeepsImportedVariables(t *testing.T) {
	u := newEnvUser(t)
	u.write("shop/.env", "URL=db://first-host/shop\nMODE=from-file\nPASSWORD=first-password\n")
	u.run("shop", "up --pull never", 0)
	u.run("shop", "env import .env", 0)
	u.remove("shop/.env")
	u.run("shop", "env set MODE=broken", 0)
	u.run("shop", "stack rollback --to 1 shop", 0)
	u.run("shop", "env ls --reveal", 0, "first-password", "db://first-host/shop", "!broken")
	u.write("shop/.env", "URL=of-a-teammate\nPASSWORD=of-a-teammate\n")
	u.run("shop", "up --pull never", 1, "variable MODE is not set")
	u.run("shop", "up --pull never --yes", 0)
	u.hasEnv("shop_web", "MODE=slow", "URL=db://first-host/shop")
	u.hasSecret("shop_db", "first-password")
}

func TestRollbackRemovesVariableThatReplacedSecret(t *testing.T) {
	u := newEnvUser(t)
	u.run("shop", "up --pull never", 0)
	u.run("shop", "env set PASSWORD=wrong", 0)
	u.run("shop", "stack rollback shop", 0)
	u.run("shop", "env ls", 0, "!PASSWORD")
	u.hasSecret("shop_db", "first-password")
}

func TestEnvGenerateReplacesNoLocalValue(t *testing.T) {
	u := newEnvUser(t)
	u.run("shop", "up --pull never", 0)
	u.run("shop", "env set --generate PASSWORD", 1, "already has a value", "env import")
	u.run("shop", "env set --generate URL", 1, "already has a value")
	u.hasSecret("shop_db", "first-password")
	u.run("shop", "env set --generate MODE", 0, "generated MODE")
	u.run("shop", "env import .env", 0)
	u.run("shop", "env set --generate PASSWORD", 0, "kept PASSWORD")
}

func TestCheckoutKeepsSecretOfOtherProfile(t *testing.T) {
	u := newProjectUser(t, map[string]string{
		"shop/compose.yaml": `
services: {web: {image: web, ` + idle + `}, db: {image: db, profiles: [db], ` + idle + `, secrets: [key]}}
secrets: {key: {file: key.txt}}`,
		"shop/key.txt": "real-key",
	})
	u.run("shop", "up --pull never --profile db", 0)
	u.remove("shop/key.txt")
	u.run("shop", "up --pull never", 0)
	u.run("shop", "up --pull never --profile db", 0, "Secret key keeps its content")
	u.hasSecret("shop_db", "real-key")
}

func TestCheckoutWithoutItsFiles(t *testing.T) {
	u := newProjectUser(t, map[string]string{
		"shop/compose.yaml": `
services: {web: {image: web, ` + idle + `, env_file: web.env, environment: {A: "${A:-default}"}, secrets: [key]}}
secrets: {key: {file: key.txt}}`,
		"shop/.env": "A=real-a", "shop/web.env": "B=real-b", "shop/key.txt": "real-key",
	})
	u.run("shop", "up --pull never", 0)
	ci := u.token("--role deploy --stack shop ci")
	u.remove("shop/.env", "shop/web.env", "shop/key.txt")
	for range 2 {
		u.run("shop", ci+"up --pull never", 0, "values of .env from the last release", "web.env", "Secret key keeps its content", "!real-", "!comes from")
		u.hasEnv("shop_web", "A=real-a", "B=real-b")
		u.hasSecret("shop_web", "real-key")
	}
	u.run("shop", "up --pull never", 0, "!comes from")
	u.run("shop", "up --pull never --preview pr-1", 1, "web.env")
	u.run("shop", "up --pull never --env-file typo.env", 1, "typo.env")
	u.write("shop/.env", "")
	u.run("shop", "up --pull never", 0)
	u.hasEnv("shop_web", "A=default", "B=real-b")

	u.run("shop", "down", 0)
	u.run("shop", "up --pull never", 1, "web.env")
}

func TestEnvCompletesDotEnv(t *testing.T) {
	u := newProjectUser(t, map[string]string{
		"shop/compose.yaml": "include: [more/db.yaml]\nservices: {web: {image: web, " + idle + ", env_file: .env}}",
		"shop/more/db.yaml": "services: {db: {image: db, " + idle + ", environment: [B], env_file: db.env}}",
		"shop/more/db.env":  "A=own",
		"shop/.env":         "A=1\nB=\"two\nlines\"\nCOMPOSE_PROFILES=x\n",
	})
	u.run("shop", "up --pull never", 0)
	u.run("shop", "env import .env", 0, "set A, B", "COMPOSE_PROFILES cannot be stored", "!Updating")
	u.remove("shop/.env")
	u.run("shop", "env set B=2 C=3", 0)
	u.run("shop", "env rm A", 0)
	for range 2 {
		u.hasEnv("shop_web", "B=2", "C=3", "COMPOSE_PROFILES=x")
		u.hasEnv("shop_db", "A=own", "B=2")
		u.run("shop", "up --pull never", 0, "!Release")
	}
}

func TestEnvRights(t *testing.T) {
	u := newEnvUser(t)
	u.run("shop", "env set PASSWORD=stored-password MODE=stored-mode", 0)
	ci, viewer := u.token("--role deploy --stack shop ci"), u.token("--role view viewer")
	u.run("shop", ci+"up --pull never", 0, "!stored-", "!comes from")
	u.hasSecret("shop_db", "stored-password")
	u.hasEnv("shop_web", "MODE=stored-mode", "URL=db://first-host/shop")
	u.run("shop", viewer+"env ls", 0, "PASSWORD")
	u.run("shop", viewer+"env set MODE=x", 1, "may not")
	u.run("shop", viewer+"env ls --reveal", 1, "may not reveal")
	u.run("shop", ci+"env ls --reveal", 1, "may not reveal")
	u.run("shop", ci+"env set --stack blog A=1", 1, "may not")
	u.run("shop", "audit", 0, "use", "MODE", "!stored-")

	u.run("shop", ci+"up --pull never --preview pr-1", 0, "!Using variables", "Previews do not get MODE")
	u.hasSecret("shop--pr-1_db", "first-password")
	u.hasEnv("shop--pr-1_web", "MODE=slow", "URL=db://first-host/shop")

	u.run("shop", ci+"env set MODE=from-ci", 0, "!comes from")
	u.run("shop", "up --pull never", 1, "variable MODE comes from token ci", `"shoal env set --stack shop --no-deploy MODE"`)
	u.run("shop", "env set --stack shop --no-deploy MODE=from-ci", 0, "!comes from")
	u.run("shop", "up --pull never", 0, "!comes from")
	u.run("shop", ci+"env set MODE=again-from-ci", 0, "!comes from")
	u.run("shop", "up --pull never --yes", 0, "Warning: variable MODE comes from token ci")
	u.run("shop", "up --pull never", 0, "!comes from")

	u.write("shop/compose.override.yaml", "services: {web: {environment: [PASSWORD]}}")
	u.run("shop", ci+"up --pull never", 1, "has only been the content of a secret")
}

func TestReaderGetsAPlanWithoutValues(t *testing.T) {
	u := newProjectUser(t, map[string]string{
		"shop/compose.yaml": "services: {web: {image: web, " + idle + ", environment: ['MODE=${MODE:-slow}', 'HOST=${HOST}']}}",
		"shop/.env":         "HOST=first-host",
	})
	u.run("shop", "env set MODE=stored-mode", 0)
	u.run("shop", "up --pull never", 0)
	viewer := u.token("--role view viewer")
	u.remove("shop/.env")
	u.run("shop", viewer+"up --pull never --dry-run", 0, "this plan leaves out", "= service shop_web", "!stored-", "!first-")
	u.write("shop/compose.yaml", "services: {web: {image: web, "+idle+", environment: ['HOST=${HOST}']}}")
	u.run("shop", viewer+"up --pull never --dry-run", 1, "this plan leaves out", "shop_web", "MODE", "!stored-", "!first-")
	u.run("shop", viewer+"stack plan --resolve-image never --compose -c compose.yaml shop", 1, "this plan leaves out", "shop_web", "!stored-")
	u.run("shop", viewer+"up --pull never", 1, "may not update service", "!leaves out")
}

func TestUpNamesPortsOfOverrideFile(t *testing.T) {
	u := newProjectUser(t, map[string]string{
		"shop/compose.yaml":          "services: {db: {image: db, " + idle + ", ports: ['80:80']}}",
		"shop/compose.override.yaml": "services: {db: {ports: ['9229:9229']}}",
	})
	const question = "compose.override.yaml would open port 9229 of service shop_db"
	u.run("shop", "up --pull never --dry-run", 0, "needs confirmation: "+question)
	u.run("shop", "up --pull never --dry-run -f compose.yaml -f compose.override.yaml", 0, "!open port")
	u.run("shop", "up --pull never", 1, question, "repeat the command with --yes")
	u.run("shop", "service ls", 0, "!shop_db")
	u.run("shop", "up --pull never --yes", 0, "Warning: "+question)
	u.run("shop", "up --pull never", 0, "!open port")
	u.run("shop", "down", 0)
	u.write("shop/compose.override.yaml", "services: {db: {ports: ['127.0.0.1:9229:9229']}}")
	u.run("shop", "up --pull never", 0, "!open port")
}

func TestUpNamesManualChanges(t *testing.T) {
	const file = "services: {web: {image: web, " + idle + ", environment: {A: file, B: $B}}, db: {image: db, " + idle + ", environment: {B: $B}}}"
	u := newProjectUser(t, map[string]string{"shop/compose.yaml": file, "shop/.env": "B=1"})
	u.run("shop", "up --pull never", 0)
	u.run("shop", "service update -d --env-add A=hand shop_web", 0)
	u.run("shop", "service stop -d shop_web", 0)
	u.write("shop/.env", "B=2")
	u.run("shop", "up --pull never db", 0, "!by hand")
	u.run("shop", "up --pull never --dry-run", 0, "by hand: environment.A, it was stopped, and is started\n")
	u.run("shop", "stack deploy --compose -d --resolve-image never shop", 0, "Warning: service shop_web: this deployment reverts what was changed by hand: environment.A, it")
	u.write("shop/compose.yaml", strings.Replace(file, "A: file", "A: next", 1))
	u.run("shop", "up --pull never --dry-run", 0, "environment.A", "!by hand")
}

func TestDryRunOfRollbackHidesVariables(t *testing.T) {
	u := newProjectUser(t, map[string]string{"shop/compose.yaml": "services: {web: {image: 'app:1', " + idle + ", environment: [PASSWORD]}}"})
	u.run("shop", "env set PASSWORD=earlier-password", 0)
	u.run("shop", "up --pull never", 0)
	u.run("shop", "env set PASSWORD=current-password", 0)
	u.run("shop", "stack rollback --dry-run", 0, "environment.PASSWORD", "!earlier-password", "!current-password")
}
