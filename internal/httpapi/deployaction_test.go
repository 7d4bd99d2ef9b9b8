package httpapi

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/records/deployments"
)

// pauseUpdate lets a deployment's update of a service pause, as the orchestrator does after a failure.
func (s shop) pauseUpdate(key string) (wait func()) {
	before := s.service(key).Revision
	isUpdated := func(step write) bool { return beginsToWait(step) && s.service(key).Revision != before }
	return s.runner.interruptAt(isUpdated, func() {
		s.edit(key, func(n *api.Service) {
			n.Rollouts = slices.Clone(n.Rollouts)
			r := n.Rollout()
			r.Kind, r.Phase, r.Result = api.RolloutUpdate, api.RolloutPaused, api.RolloutFailed
			r.Message, r.Reason = "update paused", api.Reason{Code: api.ReasonTaskFailed}
			n.SetRollouts(n.Rollouts)
		})
	})
}

func TestOnlyTheFailedServicesActionPreventsARevert(t *testing.T) {
	const file = `services:
  api: {image: "api:%[1]d", deploy: {update_config: {failure_action: "%[2]s"}}}
  web: {image: "web:%[1]d", deploy: {update_config: {failure_action: "%[3]s"}}}`
	const reverted, kept = "api=api:1 web=web:1", "api=api:2 web=web:2"
	for name, c := range map[string]struct {
		ofFailed, ofOther string
		isForced          bool
		want              string
	}{
		"no action":             {want: reverted},
		"pause":                 {ofFailed: "pause", want: kept},
		"continue":              {ofFailed: "continue", want: kept},
		"another service":       {ofOther: "pause", want: reverted},
		"--rollback-on-failure": {ofFailed: "pause", isForced: true, want: reverted},
	} {
		for _, crashesLater := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", later=", crashesLater), func(t *testing.T) {
				t.Parallel()
				s := newShop(t)
				deployVersion := func(version int, onEvent func(events.Event)) error {
					return s.deploy(fmt.Sprintf(file, version, c.ofFailed, c.ofOther), deploy.Options{RollBackOnFailure: c.isForced}, onEvent)
				}
				s.must(deployVersion(1, nil))
				if crashesLater {
					s.must(deployVersion(2, nil))
					wantRollout(t, s.crashLater("api"), api.ReleaseFailed, "crashed twice")
				} else {
					paused := s.pauseUpdate("api")
					wantRollout(t, deployVersion(2, nil), api.ReleaseFailed, "update paused")
					paused()
				}
				s.wantImages(c.want)
			})
		}
	}
}

func TestRollbackOutlastsItsClient(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.must(s.deploy(`services: {web: {image: "app:1"}}`, wholeStack, nil))
	s.must(s.deploy(`services: {web: {image: "app:2"}}`, wholeStack, nil))
	s.must(s.deployer.Rollback(t.Context(), "shop", 0, deploy.Options{Detach: true}))
	_, err := s.log()
	s.must(err)
	s.wantHistory("succeeded, succeeded, succeeded")
}

// The stored spec of a service has the action pause also if its update_config has no failure_action.
func TestImageUpdateFollowsTheFailureActionInTheFile(t *testing.T) {
	const file = `services:
  api: {image: "api:1", deploy: {update_config: {monitor: 1ms}}}
  web: {image: "web:1", deploy: {update_config: {monitor: 1ms, failure_action: pause}}}`
	for key, want := range map[string]string{"api": "api=api:1 web=web:1", "web": "api=api:1 web=web:2"} {
		t.Run(key, func(t *testing.T) {
			u := newProjectUser(t, map[string]string{"shop/stack.yml": file})
			u.run("shop", "stack deploy --resolve-image never -c stack.yml shop", 0)
			s := shop{harness: u.harness, deployer: deploy.Deployer{Cluster: client.NewUnix(u.recorder.socket)}}
			paused := s.pauseUpdate(key)
			request := api.DeploymentRequest{ID: api.NewID(), Images: map[string]string{"shop_" + key: key + ":2"}}
			request.Options.Rollback = deployments.Last(u.store.View(), "shop").Rollback
			_, err := deployments.Submit(t.Context(), u.store, deployments.Submission{Stack: "shop", Request: request, Now: time.Now()})
			s.must(err)
			eventually(t, func() bool { return deployments.Last(u.store.View(), "shop").Status.HasFailed() })
			paused()
			s.wantImages(want)
		})
	}
}
