package httpapi

import (
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

func newCheckouts(t *testing.T) projectUser {
	const remote = "[remote \"origin\"]\nurl = git@example.com:team/shop.git\n"
	const project = `services: {web: {image: "app:1", environment: ["A=${A:-1}"], ` + idle + `}}`
	return newProjectUser(t, map[string]string{
		"ann/shop/compose.yaml": project, "ann/.git/config": remote,
		"bob/shop/compose.yaml": project, "bob/.git/config": remote,
		"other/shop/compose.yaml": project,
	})
}

func TestStackCommandsUseTheFolder(t *testing.T) {
	u := newCheckouts(t)
	u.run("ann/shop", "up --pull never", 0)
	u.run("bob/shop", "env set --wait-timeout 60 A=2", 0, "!another folder")
	for _, command := range []string{"stack status", "stack services", "stack history", "stack deployments", "stack watch", "compose ps", "env ls"} {
		u.run("bob/shop", command, 0, "!another folder")
		u.run("other/shop", command, 1, "stack shop was")
	}
	u.run("", "stack status", 1, "requires 1 argument")
	u.run("other/shop", "stack rollback", 1, "not deployed from this project")
	u.run("bob/shop", "stack rollback", 0)

	u.run("ann/shop", "down", 0)
	u.run("ann/shop", "up --pull never -p staging", 0)
	u.run("ann/shop", "stack services", 0, "staging_web")
	u.run("ann/shop", "up --pull never", 0)
	u.run("ann/shop", "stack services", 0, "shop_web")
	for _, command := range []string{"stack rollback", "stack cancel"} {
		u.run("ann/shop", command, 1, "shop, staging")
		u.wroteOnly()
	}
}

func TestFailedFirstDeploymentCountsAsAStackOfItsFolder(t *testing.T) {
	u := newCheckouts(t)
	u.run("ann/shop", "up --pull never", 0)
	u.run("ann/shop", "env set --wait-timeout 60 A=2", 0)
	u.run("ann/shop", "up --pull never -p staging nosuchservice", 1)
	for _, command := range []string{"stack rollback", "stack cancel"} {
		u.run("ann/shop", command, 1, "as staging is running or has failed")
	}
	u.run("bob/shop", "stack rollback", 0)
}

func TestCheckoutOfGitStackIsItsProject(t *testing.T) {
	u := newCheckouts(t)
	u.run("ann/shop", "stack deploy --resolve-image never -c compose.yaml shop", 0)
	spec := api.GitSpec{Stack: "shop", URL: "https://example.com/team/shop", Path: "shop"}
	follow := func(tx *store.Tx) error { return tx.Put(&api.GitStack{Meta: api.Meta{ID: api.NewID()}, GitSpec: spec}) }
	if err := u.store.Update(t.Context(), follow); err != nil {
		t.Fatal(err)
	}
	for _, command := range []string{"env ls", "compose ps", "stack services"} {
		u.run("bob/shop", command, 0, "!Warning")
		u.run("other/shop", command, 1, "was not deployed")
	}
	for _, command := range []string{"up --pull never", "down", "compose stop"} {
		u.run("bob/shop", command, 1, "stack shop")
		u.wroteOnly()
	}
}
