package httpapi

import (
	"testing"
)

// These tests check that no deployment replaces a value silently.

func TestForgottenEnvFile(t *testing.T) {
	const prod = "URL=prod-url\nMODE=same\nPASSWORD=prod-password\n"
	u := newProjectUser(t, map[string]string{
		"shop/compose.yaml": envProject, "shop/prod.env": prod, "shop/.env": "URL=dev-url\nMODE=same\nPASSWORD=dev-password\n",
	})
	const up, warning = "up --pull never", "Warning: the last deployment took variables from prod.env"
	u.run("shop", up+" --env-file prod.env", 0, "!took variables")
	u.run("shop", up+" --dry-run", 0, warning, "add --env-file prod.env")
	u.run("shop", up+" --dry-run --env-file .env", 0, "!took variables")
	u.remove("shop/prod.env")
	u.run("shop", up+" --env-file prod.env", 0, "!took variables")
	u.run("shop", up, 0, warning, "replaces PASSWORD, URL:", "!prod-url")
	u.run("shop", up, 0, "!took variables")

	u.write("shop/prod.env", "PASSWORD=prod-password\n")
	u.run("shop", up+" --env-file prod.env", 0)
	u.remove("shop/prod.env")
	u.run("shop", "env set TAG=2", 0)
	u.run("shop", up+" --dry-run", 0, warning, "replaces PASSWORD:")
	u.write("shop/prod.env", "")
	u.run("shop", up+" --dry-run", 0, "!took variables")
}
