package httpapi

import (
	"os"
	"testing"
)

// These tests check that no deployment replaces a value silently.

func TestForgottenEnvFile(t *testing.T) {
	u := newProjectUser(t, map[string]string{
		"shop/compose.yaml": envProject,
		"shop/prod.env":     "URL=prod-url\nPASSWORD=prod-password\n",
		"shop/.env":         "URL=dev-url\nMODE=debug\nPASSWORD=dev-password\n",
	})
	const up, newSecret = "up --pull never", "changes secret"
	u.run("shop", up+" --env-file prod.env", 0)
	u.run("shop", up, 0, "Using --env-file prod.env, as the last release did", "!"+newSecret)
	u.hasEnv("shop_web", "MODE=slow", "URL=prod-url")
	u.remove("shop/prod.env")
	for range 2 {
		u.run("shop", up, 0, "values of prod.env from the last release", "!"+newSecret, "!prod-url")
		u.hasEnv("shop_web", "MODE=slow", "URL=prod-url")
	}

	u.write("shop/.env", "COMPOSE_PROFILES=debug\nURL=dev-url\nPASSWORD=dev-password\n")
	u.run("shop", up, 1, "had --env-file prod.env, and COMPOSE_PROFILES has another value")
	u.run("shop", up+" --env-file .env", 0, newSecret)
	u.run("shop", up, 0, "!prod.env")
	u.hasEnv("shop_web", "MODE=slow", "URL=dev-url")
}

func TestLostValueIsRefused(t *testing.T) {
	u := newEnvUser(t)
	const up, rest = "up --pull never", "URL=url\nPASSWORD=first-password\n"
	u.write("shop/.env", rest+"MODE=fast\n")
	with := func(name, value string, code int, parts ...string) {
		t.Helper()
		t.Setenv(name, value)
		u.run("shop", up, code, parts...)
		if err := os.Unsetenv(name); err != nil {
			t.Fatal(err)
		}
	}
	with("TAG", "2", 0)
	u.run("shop", up, 1, "variable TAG is not set, but the last deployment had a value from its environment")
	with("TAG", "", 1, "variable TAG is empty")
	u.write("shop/.env", rest+"MODE=fast\nTAG=3\n")
	u.run("shop", up, 1, "variable TAG gets another value from .env")
	u.write("shop/.env", rest+"TAG=2\n")
	u.run("shop", up, 1, "variable MODE is not set, but the last deployment had a value from .env", "!variable TAG")
	u.hasEnv("shop_web", "MODE=fast", "URL=url")
	u.write("shop/.env", rest+"TAG=2\nMODE=\n")
	u.run("shop", up, 0)
	u.hasEnv("shop_web", "MODE=slow", "URL=url")

	with("MODE", "slow", 0)
	u.write("shop/.env", rest+"TAG=2\n")
	u.run("shop", up, 0) // The default is the deployed value.
	u.run("shop", "env set MODE=fast", 0)
	u.run("shop", "env rm MODE", 0)
	u.hasEnv("shop_web", "MODE=slow", "URL=url")
}

func TestEnvWaitsForDeployment(t *testing.T) {
	u := newEnvUser(t)
	u.run("shop", "up --pull never", 0)
	// No task of the job ever ends, so web waits until the deployment is canceled.
	u.write("shop/compose.override.yaml", `
services:
  migrate: {image: web, deploy: {mode: replicated-job}}
  web: {image: "web:next", depends_on: {migrate: {condition: service_completed_successfully}}}`)
	u.run("shop", "up --pull never --timeout 1s", 4)
	u.run("shop", "env set --timeout 1s MODE=fast", 1, "Waiting for the deployment", "is in progress: wait for it")
	u.run("shop", "env ls", 0, "!MODE")
	u.run("shop", "stack deployments shop", 0, "!superseded")
	u.run("shop", "env set --no-deploy TAG=2", 0)
	u.run("shop", "stack cancel shop", 0)
	u.run("shop", "env set MODE=fast", 0)
	u.hasEnv("shop_web", "MODE=fast", "URL=db://first-host/shop")
}

func TestOverriddenLineIsNotKept(t *testing.T) {
	for name, test := range map[string]struct{ envFile, value string }{
		"interpolation": {"", "dev"},
		"a default":     {"", "${DB_PASSWORD:-dev}"},
		"env_file":      {", env_file: .env", "dev"},
	} {
		t.Run(name, func(t *testing.T) {
			envFile := test.envFile
			u := newProjectUser(t, map[string]string{
				"shop/compose.yaml": "services: {web: {image: web, " + idle + ", environment: {A: $DB_PASSWORD, B: $DB_USER}" + envFile + "}}",
				"shop/.env":         "DB_PASSWORD=" + test.value + "\nDB_USER=shop\n",
			})
			t.Run("with the environment", func(t *testing.T) {
				t.Setenv("DB_PASSWORD", "prod")
				t.Setenv("DB_USER", "shop")
				inner := u
				inner.T = t
				inner.run("shop", "up --pull never", 0)
			})
			u.remove("shop/.env")
			u.run("shop", "up --pull never", 1, "variable DB_PASSWORD", "from its environment", "!variable DB_USER")
			u.run("shop", "up --pull never --yes", 0)
			if envFile == "" {
				u.hasEnv("shop_web", "A=", "B=shop")
			}
		})
	}
}

func TestPartialDeploymentLeavesVariablePending(t *testing.T) {
	const service = "{image: app, " + idle + ", environment: {X: $X}}"
	u := newProjectUser(t, map[string]string{"shop/compose.yaml": "services: {one: " + service + ", two: " + service + "}"})
	u.run("shop", "env set X=old", 0)
	u.run("shop", "up --pull never one", 0)
	u.run("shop", "env ls", 0, "deployed")
	u.run("shop", "up --pull never", 0)
	for _, final := range []string{"X=old", "X=new"} {
		u.run("shop", "env set --no-deploy X=new", 0)
		u.run("shop", "up --pull never one", 0)
		u.hasEnv("shop_one", "X=new")
		u.hasEnv("shop_two", "X=old")
		u.run("shop", "env ls", 0, "pending")
		u.run("shop", "env set "+final, 0)
		u.hasEnv("shop_one", final)
		u.hasEnv("shop_two", final)
		u.run("shop", "env ls", 0, "deployed")
	}

	u.run("shop", "env set X=new", 0, "!last changed")
	u.run("shop", "service update -d --env-add X=other shop_two", 0)
	// An announcement records the manual change as a release, which is otherwise a job of the leader.
	u.harness.call("POST", "/shoal/stacks/shop/announcements", "{}")
	u.run("shop", "env set X=new", 0, "last changed by hand")
}

func TestEnvImportRefusesOuterReferences(t *testing.T) {
	u := newEnvUser(t)
	u.run("shop", "env set HOST=stored-host", 0)
	for _, line := range []string{"URL=db://${HOST}/shop", "URL=${HOST:-localhost}", "URL=pa$sword", "URL"} {
		u.write("shop/more.env", "MODE=fast\n"+line+"\n")
		u.run("shop", "env import more.env", 1, "in the value of URL:", "!sword")
	}
	u.run("shop", "env ls", 0, "!URL", "!MODE")
	u.write("shop/more.env", "MODE='pa$sword'\nURL=db://${MODE}\nCOMPOSE_PROJECT_NAME=$USER\n")
	u.run("shop", "env import more.env", 0, "set MODE, URL")
	u.run("shop", "env ls --reveal", 0, "db://pa$sword")
}

func TestRemovedSecretIsForgotten(t *testing.T) {
	u := newEnvUser(t)
	u.run("shop", "up --pull never", 0)
	u.write("shop/compose.yaml", "services: {db: {image: db, "+idle+"}}")
	u.run("shop", "up --pull never", 0)
	u.run("shop", "env set --generate PASSWORD", 0, "generated PASSWORD")
}

func TestEnvGenerateSeesValuesWithReferences(t *testing.T) {
	u := newEnvUser(t)
	u.write("shop/.env", "URL=${HOST:?}\nMODE=fast\nPASSWORD=first-password\n")
	t.Setenv("HOST", "from-the-shell")
	u.run("shop", "up --pull never", 0)
	u.run("shop", "env set --generate URL", 1, "already has a value")
	u.run("shop", "env set --generate MODE", 1, "already has a value")
}
