package httpapi

import "testing"

func TestUpNamesChangedVariables(t *testing.T) {
	const up = "up --pull never"
	u := newProjectUser(t, map[string]string{"shop/app.env": "A=1\nB=1\nC=1\n", "shop/compose.yaml": `
services:
  web:
    image: web
    env_file: app.env
    environment: {KEY: $KEY, DEBUG: "${DEBUG:-0}"}
    deploy: {replicas: 0, update_config: {monitor: 1ms}, labels: {shoal.http: "${DOMAIN:-shop.test}", shoal.http.port: 80}}`})
	u.run("shop", "env set --generate KEY", 0)
	u.run("shop", up, 0, "!changes")
	u.write("shop/.env", "KEY=dev\nDEBUG=verbose\nDOMAIN=dev.test\nUNUSED=1\n")
	for _, flag := range []string{" --dry-run", " -q"} {
		u.run("shop", up+flag, 0, "file .env changes DEBUG, DOMAIN;", "an empty .env", "domain shop.test loses its route")
	}
	u.run("shop", up, 0, "!changes", "!loses")
	u.write("shop/app.env", "A='1'\nB=2\nD=1\n")
	u.remove("shop/.env")
	u.run("shop", up, 0, "file app.env changes B, C, D\n", "!file .env changes", "to drop them")
	u.run("shop", "env set DEBUG=2", 0, "!changes")
	u.write("shop/.env", "")
	u.run("shop", up, 0, "file .env changes DOMAIN\n", "domain dev.test loses its route")
	u.write("shop/compose.yaml", "services: {other: {image: web, "+idle+"}}")
	u.run("shop", up, 0, "!loses")
	u.run("shop", up+" --remove-orphans", 0, "domain shop.test loses its route")
}

func TestUpNamesVariablesOfSecrets(t *testing.T) {
	u := newEnvUser(t)
	u.run("shop", "up --pull never", 0, "!changes")
	u.write("shop/.env", "HOST=second-host\nURL=db://${HOST}/shop\nPASSWORD=second-password\n")
	u.run("shop", "up --pull never", 0, "PASSWORD changes secret shop_password", ".env changes HOST\n", "!second-")
}

func TestDeletedOptionalEnvFile(t *testing.T) {
	for _, file := range []string{"debug.env", ".env"} {
		project := "{name: shop, services: {web: {image: 'web:${TAG:-1}', " + idle +
			", env_file: [a.env, {path: " + file + ", required: false}]}}}"
		u := newProjectUser(t, map[string]string{
			"own/compose.yaml": project, "ci/compose.yaml": project, "own/a.env": "A=1", "own/" + file: "DEBUG=1",
		})
		u.run("own", "up --pull never", 0)
		u.run("ci", "up -p shop --pull never", 0)
		u.run("ci", "env set TAG=2", 0)
		u.run("ci", "env rm TAG", 0)
		u.run("ci", "up -p shop --pull never", 0)
		u.hasEnv("shop_web", "A=1", "DEBUG=1")
		u.remove("own/a.env", "own/"+file)
		u.run("own", "up -p shop --pull never", 0, "optional env file "+file)
		u.hasEnv("shop_web", "A=1")
		u.run("ci", "up -p shop --pull never", 0, "!optional env file")
		u.hasEnv("shop_web", "A=1")
	}
}

func TestConfigWithStoredVariables(t *testing.T) {
	u := newEnvUser(t)
	u.run("shop", "up --pull never", 0)
	u.run("shop", "env set TAG=stored-tag MODE=stored-mode HOST=stored-host", 0)
	viewer := u.token("--role view viewer")
	u.run("shop", viewer+"compose config", 0, "image: web:${TAG}", "MODE: ${MODE}", "db://first-host", "of this machine: HOST", "!stored-")
	u.wroteOnly()
	u.run("shop", "compose config --images", 0, "web:${TAG}")

	u.run("shop", "env set PORT=9090", 0)
	u.remove("shop/.env")
	u.run("shop", "compose config --format json", 0, `"9090"`, `"${MODE}"`, `"${URL}"`, "!stored-", "!not set")
	u.run("shop", viewer+"compose config", 0, "MODE: slow", "values are left out")

	u.recorder.socket += ".missing"
	u.run("shop", "compose config", 0, "MODE: slow", "URL is not set")
	u.run("shop", "compose --env-file missing.env config", 1, "missing.env")
}
