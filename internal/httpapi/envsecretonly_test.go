package httpapi

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/service/compose"
)

const secretOnlyProject = `
services:
  web: {image: web, env_file: .env, ` + idle + `}
  db: {image: db, secrets: [root, both], environment: {COPY: "${BOTH}"}, ` + idle + `}
  tools: {image: tools, profiles: [tools], secrets: [admin], ` + idle + `}
secrets:
  root: {environment: ROOT}
  both: {environment: BOTH}
  admin: {environment: ADMIN}
`

func TestEnvFileLeavesOutSecretOnlyVariables(t *testing.T) {
	for name, deploy := range map[string]string{
		"up":           "up --pull never",
		"stack deploy": "stack deploy --resolve-image never -c compose.yaml shop",
	} {
		t.Run(name, func(t *testing.T) {
			u := newProjectUser(t, map[string]string{"shop/compose.yaml": secretOnlyProject, "shop/.env": "DEBUG=0\n"})
			u.run("shop", "env set --stack shop ROOT=root-1 BOTH=both-1 ADMIN=admin-1 OTHER=other-1", 0)
			u.run("shop", deploy, 0, "!plain text")
			u.hasEnv("shop_web", "BOTH=both-1", "DEBUG=0", "OTHER=other-1")
			u.hasSecret("shop_db", "both-1")
			u.run("shop", "env ls --stack shop", 0, "!pending")

			// A caller who has not set the value is not refused, because it goes into no spec.
			u.run("shop", u.token("--role deploy ci")+deploy, 0)
			u.run("shop", "env set --stack shop ROOT=root-2", 0, "Updating service shop_db", "!shop_web")
			u.hasEnv("shop_web", "BOTH=both-1", "DEBUG=0", "OTHER=other-1")

			u.write("shop/.env", "DEBUG=0\nROOT=\n")
			u.run("shop", deploy, 0)
			u.hasEnv("shop_web", "BOTH=both-1", "DEBUG=0", "OTHER=other-1", "ROOT=root-2")
		})
	}
}

func TestServiceKeepsSecretOnlyVariable(t *testing.T) {
	const project = `
services:
  web: {image: web, env_file: .env, ` + idle + `}
  db: {image: db, secrets: [root], ` + idle + `}
secrets: {root: {environment: ROOT}}
`
	const up = "up --pull never"
	u := newProjectUser(t, map[string]string{"shop/compose.yaml": project, "shop/.env": ""})
	u.run("shop", "env set ROOT=root-1", 0)
	u.run("shop", up, 0)
	u.run("shop", "service update -d --env-add ROOT=root-1 shop_web", 0) // Release 0.6.0 has deployed this spec.

	u.write("shop/compose.yaml", strings.Replace(project, "services:", "services:\n  new: {image: new, env_file: .env, "+idle+"}", 1))
	before := u.spec("shop_web")
	u.run("shop", up, 0, "shoal service update --env-rm ROOT shop_web")
	if changes := compose.Differences(before, u.spec("shop_web")); len(changes) > 0 {
		t.Errorf("the deployment has changed the service: %v", changes)
	}
	u.hasEnv("shop_new")

	u.run("shop", "env set --previews ROOT=for-previews", 0)
	u.run("shop", up+" --preview pr", 0)
	u.hasEnv("shop--pr_web")
	u.hasSecret("shop--pr_db", "for-previews")

	u.run("shop", "env set ROOT=root-2", 0)
	u.hasEnv("shop_web", "ROOT=root-2")
	u.hasEnv("shop_new")
	u.hasSecret("shop_db", "root-2")
	u.run("shop", "stack rollback shop", 0)
	u.hasEnv("shop_web", "ROOT=root-1")
	u.hasEnv("shop_new")

	u.run("shop", "service update -d --env-rm ROOT shop_web", 0)
	u.run("shop", up, 0, "!plain text")
	u.hasEnv("shop_web")
}

// TestSecondDeploymentAddsNoSecret checks services that have the variable's name from somewhere else.
func TestSecondDeploymentAddsNoSecret(t *testing.T) {
	const project = `
services:
  listed: {image: web, env_file: [defaults.env, .env], ` + idle + `}
  emptied: {image: web, env_file: .env, environment: {ROOT: ""}, ` + idle + `}
  db: {image: db, secrets: [root], ` + idle + `}
secrets: {root: {environment: ROOT}}
`
	u := newProjectUser(t, map[string]string{"shop/compose.yaml": project, "shop/.env": "", "shop/defaults.env": "ROOT=changeme\n"})
	u.run("shop", "env set ROOT=root-1", 0)
	u.run("shop", "up --pull never", 0)
	u.hasEnv("shop_listed", "ROOT=root-1")
	u.write("shop/compose.yaml", strings.Replace(project, `environment: {ROOT: ""}, `, "", 1))
	u.run("shop", "up --pull never", 0, "!plain text")
	u.hasEnv("shop_listed", "ROOT=root-1")
	u.hasEnv("shop_emptied")
}
