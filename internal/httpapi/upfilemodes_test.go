package httpapi

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestFilesOfSecretsKeepTheirModes(t *testing.T) {
	const file = `{services: {web: {image: "app:1", user: "%d", secrets: [key], configs: [start], ` + idle + `}},
secrets: {key: {file: key}}, configs: {start: {file: start.sh}}}`
	u := newProjectUser(t, map[string]string{"shop/key": "key", "shop/start.sh": "true"})
	key, owner := filepath.Join(u.root, "shop/key"), os.Getuid()
	if owner == 0 {
		owner = 1005
		if err := os.Chown(key, owner, owner); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Chmod(filepath.Join(u.root, "shop/start.sh"), 0o700); err != nil {
		t.Fatal(err)
	}
	deployAs := func(user, wantOwner int, wantMode fs.FileMode) {
		t.Helper()
		u.write("shop/compose.yaml", fmt.Sprintf(file, user))
		u.run("shop", "up --pull never", 0)
		c := u.spec("shop_web").TaskTemplate.ContainerSpec
		if got := c.Secrets[0].File; got.Mode != wantMode || got.UID != fmt.Sprint(wantOwner) {
			t.Errorf("user %d gets the key as %+v, want owner %d and mode %o", user, got, wantOwner, wantMode)
		}
		if got := c.Configs[0].File; got.Mode&0o500 != 0o500 {
			t.Errorf("user %d gets the script as %+v", user, got)
		}
	}
	deployAs(owner+1, 0, 0o444)
	deployAs(owner, owner, 0o400)
	if err := os.Remove(key); err != nil {
		t.Fatal(err)
	}
	deployAs(owner, owner, 0o400)
}

func TestImageOfABuildWithoutItsSource(t *testing.T) {
	u := newProjectUser(t, map[string]string{"shop/compose.yaml": `services: {web: {image: "app:1", build: ., ` + idle + `}}`})
	u.run("shop", "up --pull never --build", 1, "cannot be built")
	u.run("shop", "compose build", 1, "cannot be built")
	u.run("shop", "up --pull never", 0, "Dockerfile does not exist, so the service runs image app:1")
	if image := u.spec("shop_web").TaskTemplate.ContainerSpec.Image; image != "app:1" {
		t.Errorf("the service runs %s", image)
	}
}

func TestEnvironmentContradictsAStoredVariable(t *testing.T) {
	u := newProjectUser(t, map[string]string{
		"shop/compose.yaml": `services: {web: {image: "app:1", environment: ["LEVEL=${LEVEL:-0}"], ` + idle + `}}`,
	})
	u.run("shop", "up --pull never", 0)
	u.run("shop", "env set LEVEL=stored-value UNUSED=1", 0)
	t.Setenv("UNUSED", "2")
	t.Setenv("LEVEL", "given-value")
	for _, command := range []string{"up --pull never", "up --pull never --yes", "up --dry-run", "stack deploy -c compose.yaml shop"} {
		u.run("shop", command, 1, "variable LEVEL has one value", "!UNUSED", "!stored-value", "!given-value")
	}
	u.run("shop", "compose ps", 0)
	t.Setenv("LEVEL", "stored-value")
	u.run("shop", "up --pull never", 0)
}

// The cluster accepts no dot in the name of a service, so the service has another name than in the file.
func TestRenamedServiceKeepsTheModeOfAMissingFile(t *testing.T) {
	u := newProjectUser(t, map[string]string{
		"shop/compose.yaml": `{services: {my.web: {image: "app:1", secrets: [key], ` + idle + `}}, secrets: {key: {file: key}}}`,
		"shop/key":          "key",
	})
	if err := os.Chmod(filepath.Join(u.root, "shop/key"), 0o700); err != nil {
		t.Fatal(err)
	}
	u.run("shop", "up --pull never", 0)
	u.remove("shop/key")
	u.run("shop", "up --pull never", 0)
	services := slices.Collect(u.store.View().Services.All())
	if got := services[0].Spec.TaskTemplate.ContainerSpec.Secrets[0].File; got.Mode != 0o555 {
		t.Errorf("the service gets the key as %+v", got)
	}
}

func TestRestartFindsEditedFilesDespiteTheEnvironment(t *testing.T) {
	u := newProjectUser(t, map[string]string{
		"shop/compose.yaml": `{services: {web: {image: "app:1", environment: ["LEVEL=${LEVEL:-0}"], configs: [site]}},
configs: {site: {file: site.conf}}}`,
		"shop/site.conf": "one",
	})
	u.run("shop", "up --pull never", 0)
	u.run("shop", "env set LEVEL=1", 0)
	t.Setenv("LEVEL", "2")
	u.write("shop/site.conf", "two")
	u.run("shop", "compose restart", 1, "nothing was restarted", "config shop_site")
}
