package httpapi

import (
	"fmt"
	"slices"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

func (u projectUser) storedService(name string) *api.Service {
	u.Helper()
	s, ok := u.store.View().Services.One(store.ByName, name)
	if !ok {
		u.Fatalf("service %s does not exist", name)
	}
	return s
}

// putVolume stores a volume, in place of the one that a service may have declared.
func (u projectUser) putVolume(volume *api.Volume) {
	u.Helper()
	volume.ID = api.NewID()
	if declared, exists := u.store.View().Volumes.One(store.ByName, volume.Name); exists {
		volume.ID = declared.ID
	}
	u.put(volume)
}

// The reader is created first, and must not start with a separate volume on each node.
func TestReaderGetsTheHomeThatItsProjectDeclares(t *testing.T) {
	const file = `
services:
  a: {image: "app:1", volumes: ["data:/data:ro"], deploy: {replicas: 2}}
  z: {image: "app:1", volumes: ["data:/data"], deploy: {placement: {constraints: [node.role==manager]}}}
volumes: {data: {}}
`
	for _, command := range []string{
		"up --pull never --detach",
		"up --pull never --detach a",
		"stack deploy --resolve-image never --detach -c compose.yaml shop",
	} {
		t.Run(command, func(t *testing.T) {
			u := newProjectUser(t, map[string]string{"shop/compose.yaml": file})
			u.run("shop", command, 0, "!separate volume")
			reader := u.storedService("shop_a")
			_, isStored := u.store.View().Volumes.One(store.ByName, "shop_data")
			if !isStored || !slices.Equal(reader.DataGroup.Constraints, []string{"node.role==manager"}) {
				t.Errorf("the volume is stored: %t, and the reader has the group %+v", isStored, reader.DataGroup)
			}
		})
	}
}

// No restore point can have a network share, so a deployment that runs the job again is refused.
func TestNewLabelOnTheVolumeOfAJobNeedsNoPoint(t *testing.T) {
	const file = `
services:
  migrate: {image: %q, volumes: ["data:/data"], deploy: {mode: replicated-job}}
volumes:
  data: {driver_opts: {type: nfs, device: ":/export"}, labels: {%s}}
`
	u := newProjectUser(t, map[string]string{"shop/compose.yaml": fmt.Sprintf(file, "app:1", "")})
	const up, timedOut = "up --timeout 1s", 4 // The fake orchestrator never completes a job.
	u.run("shop", up, timedOut)
	u.write("shop/compose.yaml", fmt.Sprintf(file, "app:1", "shoal.overlap: 'true'"))
	u.run("shop", up, timedOut, "!restore point")
	u.write("shop/compose.yaml", fmt.Sprintf(file, "app:2", ""))
	u.run("shop", up, 1, "--restore-point never")
}

func TestRollbackDeclaresTheVolumesOfItsRelease(t *testing.T) {
	const file = `
services:
  a: {image: "app:1", volumes: ["data:/data:ro"], ` + idle + `}
  z: {image: "app:1", volumes: ["data:/data"], ` + idle + `}
volumes: {data: {labels: {shoal.trash: %s}}}
`
	u := newProjectUser(t, nil)
	hasTrash := func(want string) {
		t.Helper()
		if vol, _ := u.store.View().Volumes.One(store.ByName, "shop_data"); vol == nil || vol.Labels[api.TrashLabel] != want {
			t.Errorf("the volume is %+v, want the trash time %s", vol, want)
		}
	}
	up := func(trash, services string) {
		u.write("shop/compose.yaml", fmt.Sprintf(file, trash))
		u.run("shop", "up --timeout 20s "+services, 0)
		hasTrash(trash)
	}
	up("3d", "")
	up("2d", "a") // Service z keeps the earlier label.
	up("1d", "")
	u.run("shop", "stack rollback --timeout 20s --to 2 shop", 0)
	hasTrash("2d")
}
