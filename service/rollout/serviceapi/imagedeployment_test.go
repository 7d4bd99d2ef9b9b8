package serviceapi_test

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/internal/test/historytest"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

func TestFollowedTagIsDeployedWithItsMigration(t *testing.T) {
	withRegistry(t, func(r *registry) {
		r.depose()
		r.Control.Deployments = &deployments.Logs{}
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		job := func(name, image string) swarm.ServiceSpec {
			spec := controltest.Spec(name, controltest.Image(image), controltest.InStack("shop"))
			spec.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}}
			return spec
		}
		ci := r.LimitedTo("shop")
		for _, spec := range []swarm.ServiceSpec{
			following("shop_web", "digest"), following("shop_worker", "digest"),
			job("shop_migrate", "app:1.4.2@"+digestOf("a")), job("shop_seed", "tools:1"), job("shop_report", "app:1.4.2@"+digestOf("a")),
		} {
			_, err := serviceapi.Create(t.Context(), ci, spec, "")
			must(err)
		}
		migrated := api.Dependency{Service: "shop_migrate", Condition: "service_completed_successfully"}
		after := map[string][]api.Dependency{"shop_web": {{Service: "shop_seed", Condition: migrated.Condition}}, "shop_seed": {migrated}}
		must(historytest.Confirm(t.Context(), r.Control, "shop", after))

		r.lead()
		r.push("1.4.2", "b")
		time.Sleep(20 * time.Minute)
		all := deployments.Of(r.View(), "shop")
		if len(all) != 1 {
			t.Fatalf("there are %d deployments, want 1", len(all))
		}
		request, err := deployments.RequestOf(r.View(), all[0])
		must(err)
		updated := slices.Sorted(maps.Keys(request.Images))
		if !slices.Equal(updated, []string{"shop_migrate", "shop_web", "shop_worker"}) || !slices.Equal(request.After["shop_web"], []api.Dependency{migrated}) {
			t.Errorf("the deployment updates %v, with the dependencies %v", updated, request.After)
		}

		// The migration fails, so no service gets the image. It must not be tried again at each check.
		must(r.Control.Store.Update(t.Context(), func(tx *store.Tx) error {
			failed := api.Clone(all[0])
			failed.Status.Result = api.ReleaseFailed
			return deployments.Finish(tx, failed, time.Now())
		}))
		time.Sleep(time.Hour)
		r.push("1.4.2", "c")
		time.Sleep(6 * time.Minute)
		if all := deployments.Of(r.View(), "shop"); len(all) != 2 || all[1].Images["shop_web"] != "app:1.4.2@"+digestOf("c") {
			t.Errorf("there are %d deployments, and the last has the images %v", len(all), all[len(all)-1].Images)
		}
	})
}
