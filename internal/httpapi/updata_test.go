package httpapi

import (
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

func mountingProject(mount string) string {
	return "services: {web: {image: 'app:1', volumes: ['" + mount + "'], " + idle + "}}\nvolumes: {named: {}}"
}

func TestSwarmSemanticsKeepTheMountsOfUp(t *testing.T) {
	for name, mount := range map[string]string{"data": "./data:/srv", "files": "./conf:/srv", "anonymous": "/srv"} {
		t.Run(name, func(t *testing.T) {
			u := newProjectUser(t, map[string]string{
				"shop/compose.yaml": mountingProject(mount),
				"shop/conf/a":       "a",
				"shop/named.yaml":   mountingProject("named:/srv"),
				"shop/none.yaml":    idleProject,
			})
			const up, deploy = "up --pull never --wait-timeout 60", "stack deploy --detach --resolve-image never shop -c "
			u.run("shop", up, 0)
			u.run("shop", deploy+"compose.yaml", 1, "--compose", "shoal service rm shop_web")
			u.run("shop", deploy+"none.yaml", 1, "shoal service rm shop_web")
			u.run("shop", "stack plan --resolve-image never shop -c compose.yaml", 1, "shoal service rm shop_web")
			u.run("shop", deploy+"compose.yaml --compose", 0)
			u.run("shop", deploy+"named.yaml", 0)

			u.run("shop", up+" -p shop", 0)
			u.run("shop", "service rm shop_web", 0)
			u.run("shop", deploy+"none.yaml", 0)
		})
	}
}

func TestDownSaysHowEachVolumeIsDeleted(t *testing.T) {
	u := newProjectUser(t, map[string]string{
		"shop/compose.yaml": "services: {web: {image: 'app:1', volumes: ['./data:/a', 'db:/b']}}\nvolumes: {db: {}}",
	})
	for name, path := range map[string]string{"shop_db": "", "shop_data-c2bbd0": "./data"} {
		volume := &api.Volume{Meta: api.Meta{ID: api.NewID()}, Name: name, Labels: map[string]string{api.StackLabel: "shop", api.ProjectPathLabel: path}}
		if err := u.store.Update(t.Context(), func(tx *store.Tx) error { return tx.Put(volume) }); err != nil {
			t.Fatal(err)
		}
	}
	u.run("shop", "down -p shop", 0, "shop_db: to delete it, add --volumes", "shoal volume rm shop_data-c2bbd0", "!shoal volume rm shop_db")
	u.run("", "down -p shop", 0, "shoal volume rm shop_db", "!add --volumes")
}

func TestUpInAFolderWithData(t *testing.T) {
	const file = `services:
  web: {image: "app:1", depends_on: [db]}
  db: {image: "db:1", container_name: db, volumes: ["./pgdata:/var/lib/db"], deploy: {update_config: {monitor: 1ms}}}
`
	u := newProjectUser(t, map[string]string{"shop/compose.yaml": file, "shop/pgdata/PG_VERSION": "17"})
	const up, prepare = "up --pull never --wait-timeout 60", " --no-deps --scale db=0 db"
	u.run("shop", up+prepare+" --dry-run", 0, "./pgdata is project files")
	u.write("shop/compose.yaml", file+"x-shoal-paths: {./pgdata: volume}")
	u.run("shop", up+prepare, 0, "shop_pgdata-", "!shop_web", "!has local content")
	u.run("shop", up+" --scale db=2", 1, "container_name")
}

func TestDeploymentPrintsTheWarningsOfItsDryRun(t *testing.T) {
	u := newProjectUser(t, map[string]string{"shop/compose.yaml": mountingProject("named:/srv")})
	const up = "up --pull never --wait-timeout 60"
	u.run("shop", up, 0)
	u.putVolume(&api.Volume{Name: "shop_named", Home: "unreachable", Created: true})
	u.write("shop/compose.yaml", mountingProject("./x:/srv"))
	const unmounted, replaced = "volume shop_named is no longer mounted", "service shop_web would start without"
	u.run("shop", up+" --dry-run", 0, "!"+unmounted, "needs confirmation: "+replaced)
	u.run("shop", up, 1, replaced, "shoal.dropped-mounts=named:/srv")
	u.run("shop", up+" --yes", 0, "!"+unmounted, "Warning: "+replaced)
	u.run("shop", up, 0, "!Warning: service")

	// A volume without data causes no question, so the warning is not a repetition.
	u.write("shop/compose.yaml", webWith("volumes: ['empty:/srv']")+"volumes: {empty: {labels: [shoal.home=false]}}")
	u.run("shop", up, 0)
	u.write("shop/compose.yaml", webWith("init: true"))
	u.run("shop", up+" --dry-run", 0, "warning: volume shop_empty is no longer mounted")
	u.run("shop", up, 0, "Warning: service shop_web: volume shop_empty is no longer mounted")
}

func TestMistypedImageHasOneWarning(t *testing.T) {
	u := new(usedEngine).newUser(t, "services: {web: {image: 'web:1'}}")
	u.run("shop", "up --wait-timeout 60", 0, "image web:1", "!VOLUME paths")
	u.write("shop/compose.yaml", "services: {web: {image: 'web:typo'}}")
	u.run("shop", "up --wait-timeout 60", 0, "image web:typo", "!VOLUME paths")
}

func TestLocalContentNeedsALineInTheFile(t *testing.T) {
	const up, file = "up --pull never --wait-timeout 60", "services: {web: {image: 'app:1', volumes: ['./db:/a', './site:/b:ro'], " + idle + "}}\n"
	u := newProjectUser(t, map[string]string{
		"shop/compose.yaml": file, "shop/.gitignore": "db\ndist", "shop/db/rows": "", "shop/site/index": "", "shop/site/dist/app": "",
	})
	for _, command := range []string{up, up + " --yes"} {
		u.run("shop", command, 1, "x-shoal-paths: {./db: copy}", "x-shoal-paths: {./site: files}", "x-shoal-paths: {./site: source}", "!--yes")
		u.run("shop", "service ls", 0, "!shop_web")
	}
	u.write("shop/compose.yaml", file+"x-shoal-paths: {./db: volume, ./site: source}")
	u.run("shop", up, 0, "left out, ignored by git: dist", "!would")
}
