package httpapi

import (
	"fmt"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// The project keeps its data on a network share, which no restore point can have.
const sharedProject = `
services:
  web: {image: %q, labels: {%s}, ` + idle + `, volumes: ["data:/data"]}
volumes:
  data: {driver_opts: {type: nfs, device: ":/export"}, labels: {%s}}
`

func TestMigrationDoesNotRunWithoutItsPoint(t *testing.T) {
	const migration, never = "shoal.before: migrate", "shoal.restore-points: never"
	// The fake orchestrator never completes a migration, so a deployment that begins one ends with its timeout.
	const up, timedOut = "up --timeout 1s", 4
	refused := []string{"nothing was changed", "volume shop_data", "--restore-point never", "shoal.restore-points=never"}
	silent := []string{"!restore point"}
	for name, c := range map[string]struct {
		image, labels, volumeLabels, command string
		code                                 int
		output                               []string
	}{
		"a migration":           {image: "app:2", labels: migration, command: "up", code: 1, output: refused},
		"the flag":              {image: "app:2", labels: migration, command: up + " --restore-point never", code: timedOut, output: silent},
		"the label":             {image: "app:2", labels: migration + ", " + never, command: up, code: timedOut, output: silent},
		"marked data":           {image: "app:2", labels: migration, volumeLabels: never, command: up, code: timedOut, output: silent},
		"only a new image":      {image: "app:2", command: "up", output: []string{"no restore point was made"}},
		"the command stays off": {image: "app:1", labels: migration, command: "up", output: silent},
		"a one-off command":     {image: "app:2", command: "compose run --detach web migrate", code: 1, output: refused},
	} {
		t.Run(name, func(t *testing.T) {
			u := newProjectUser(t, nil)
			u.write("shop/compose.yaml", fmt.Sprintf(sharedProject, "app:1", "", ""))
			u.run("shop", "up", 0)
			u.write("shop/compose.yaml", fmt.Sprintf(sharedProject, c.image, c.labels, c.volumeLabels))
			u.run("shop", c.command, c.code, c.output...)
			want := c.image
			if c.code == 1 {
				want = "app:1"
			}
			eventually(t, func() bool { return u.spec("shop_web").TaskTemplate.ContainerSpec.Image == want })
		})
	}
}

func TestServiceUpdateDoesNotMigrateWithoutItsPoint(t *testing.T) {
	const update, never = "service update --detach --no-resolve-image ", " --label-add shoal.restore-points=never"
	refused := []string{"was not changed", "volume shop_data", "--label-add shoal.restore-points=never"}
	u := newProjectUser(t, nil)
	u.write("shop/compose.yaml", fmt.Sprintf(sharedProject, "app:1", "", ""))
	u.run("shop", "up", 0)
	u.run("shop", update+"--image app:2 shop_web", 0)
	u.run("shop", update+"--label-add shoal.before=migrate shop_web", 0)
	u.run("shop", "service scale --detach shop_web=1", 0)

	u.run("shop", update+"--image app:3 shop_web", 1, refused...)
	u.run("shop", update+"--image app:3 --canary 10% shop_web", 1, refused...)
	if image := u.spec("shop_web").TaskTemplate.ContainerSpec.Image; image != "app:2" {
		t.Errorf("the refused update has set the image %s", image)
	}
	u.run("shop", update+"--image app:3"+never+" shop_web", 0)
}

func TestJobUpdateDoesNotRunWithoutItsPoint(t *testing.T) {
	u := newProjectUser(t, map[string]string{"shop/compose.yaml": fmt.Sprintf(sharedProject, "app:1", "", "")})
	u.run("shop", "up", 0)
	// The fake orchestrator never completes a job, so "up" would wait for it forever.
	labels := fmt.Sprintf("--label %s=shop --label %s=%s", api.StackLabel, api.ComposeLabel, u.spec("shop_web").Labels[api.ComposeLabel])
	u.run("shop", "service create --detach --no-resolve-image --mode replicated-job --name shop_migrate "+labels+" app:1", 0)
	u.run("shop", "service update --detach --force shop_migrate", 1, "was not changed", "volume shop_data")
	u.run("shop", "service update --detach --force --label-add shoal.restore-points=never shop_migrate", 0)
}
