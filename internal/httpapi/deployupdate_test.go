package httpapi

import (
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/lib/inprocess"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/events"
)

func (s shop) scale(key string, replicas uint64) {
	s.edit(key, func(n *api.Service) { n.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: &replicas} })
}

func (s shop) wantReplicas(key string, want int) {
	s.t.Helper()
	if got := api.Replicas(s.service(key).Spec.Mode); got != want {
		s.t.Errorf("service %s has %d replicas, want %d", key, got, want)
	}
}

func TestUpdateKeepsReplicasThatTheFileDoesNotSet(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.must(s.deploy(appVersion(1), wholeStack, nil))
	// The service changes between the read and the write of its update, which must then start from the new version.
	wait := s.runner.interruptAt(updatesService, func() { s.scale("web", 5) })
	s.must(s.deploy(appVersion(2), wholeStack, nil))
	wait()
	s.wantImages("web=app:2")
	s.wantReplicas("web", 5)

	var warnings []string
	s.must(s.deploy(appVersion(3), wholeStack, func(e events.Event) {
		if w, ok := e.(events.Entry); ok && w.Type == api.EventWarning {
			warnings = append(warnings, w.Text)
		}
	}))
	if !slices.Contains(warnings, "shop_web: keeping the current 5 replicas: the Compose file does not set deploy.replicas") {
		t.Errorf("the warnings are %q", warnings)
	}
	s.must(s.deploy("services: {web: {image: 'app:3', deploy: {replicas: 0}}}", wholeStack, nil))
	s.wantReplicas("web", 0)
}

func TestConditionalDeploymentOverwritesNoChange(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	const file = "services: {db: {image: 'db:1'}, web: {image: 'app:1', depends_on: [db]}}"
	s.must(s.deploy(file, wholeStack, nil))
	index, err := s.deployer.Cluster.StackIndex(t.Context(), "shop")
	s.must(err)
	// After the first write, the index no longer protects the other services.
	updatesWeb := func(step write) bool { return updatesService(step) && strings.Contains(step.body, "app:2") }
	wait := s.runner.interruptAt(updatesWeb, func() { s.scale("web", 5) })
	err = s.deploy(strings.ReplaceAll(file, ":1", ":2"), deploy.Options{IfIndex: &index.Index}, nil)
	wait()
	if err == nil || !strings.Contains(err.Error(), "failed to update service shop_web: the service was changed after the plan was made") {
		t.Errorf("the deployment has ended with %v", err)
	}
}

func TestRolledBackUpdateNamesItsFailedTask(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.must(s.deploy(appVersion(1), wholeStack, nil))
	wait := s.runner.interruptAt(beginsToWait, func() {
		// The task has the failed revision, so only the reason of the rollback leads to it.
		web := s.service("web")
		failed := &api.Task{Meta: api.Meta{ID: api.NewID()}, ServiceID: web.ID, Revision: web.Revision, NodeID: busyNode}
		failed.DesiredState = swarm.TaskStateShutdown
		failed.Status = swarm.TaskStatus{State: swarm.TaskStateFailed, Err: "no such table: users"}
		s.must(s.node.store.Update(t.Context(), func(tx *store.Tx) error { return tx.Put(failed) }))
		s.rollBack("web", api.ReasonTaskFailed)
		s.edit("web", func(n *api.Service) {
			rollouts := slices.Clone(n.Rollouts)
			for i := range rollouts {
				rollouts[i].Reason.Task = failed.ID
			}
			n.SetRollouts(rollouts)
		})
	})
	err := s.deploy(appVersion(2), wholeStack, nil)
	wait()
	wantRollout(t, err, api.ReleaseRolledBack, "task shop_web on "+busyNode+" failed: no such table: users")
}

// A global service that no node may run has all the tasks that it wants.
func TestServiceWithoutNodesSatisfiesItsDependents(t *testing.T) {
	const file = `services:
  web: {image: web, depends_on: [agent]}
  agent: {image: agent, deploy: {mode: global, placement: {constraints: [node.platform.os == windows]}}}`
	u := newProjectUser(t, map[string]string{"shop/stack.yml": file})
	u.run("shop", "stack deploy --detach --resolve-image never -c stack.yml shop", 0,
		"Service shop_web waits for shop_agent: service_started", "Creating service shop_web")
}

func TestPlanHasTheLineOfARefusedNetwork(t *testing.T) {
	const file = "services: {web: {image: web}}\nnetworks:\n  default: {ipam: {config: [{subnet: 10.0.0.0/8}]}}"
	u := newProjectUser(t, map[string]string{"shop/stack.yml": file})
	for _, command := range []string{"plan", "deploy"} {
		u.run("shop", "stack "+command+" --resolve-image never -c stack.yml shop", 1, "stack.yml:3: network shop_default: ")
		u.wroteOnly("/announcements")
	}
}

// sharedJournal is an audit log for the refusals of requests and deployments.
type sharedJournal struct {
	mu      sync.Mutex
	entries []api.AuditEntry
}

func (j *sharedJournal) Add(e api.AuditEntry) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.entries = append(j.entries, e)
}

func TestDeniedReadOfADeploymentIsAudited(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	log := &sharedJournal{}
	s.handler.(*server).journal = log
	token := &api.Token{Meta: api.Meta{ID: api.NewID()}, Name: "ci", Role: access.Deploy, Stacks: []string{"shop"}}
	s.must(s.node.store.Update(t.Context(), func(tx *store.Tx) error { return tx.Put(token) }))
	asToken := OnBehalf(s.handler, access.Caller{Means: access.Token, ID: token.ID, Name: token.Name})
	s.deployer.Cluster = client.New("http://shoal", inprocess.Transport{Handler: asToken})
	wait := s.runner.interruptAt(beginsToWait, func() {
		s.must(s.node.store.Update(t.Context(), func(tx *store.Tx) error { return tx.Delete(api.KindToken, token.ID) }))
	})
	if err := s.deploy(appVersion(1), wholeStack, nil); err == nil {
		t.Error("the deployment has succeeded without a token")
	}
	wait()
	eventually(t, func() bool { return s.last().Status.HasEnded() })
	log.mu.Lock()
	defer log.mu.Unlock()
	isDeniedRead := func(e api.AuditEntry) bool {
		return e.Action == "read" && e.Kind == "node" && e.Stack == "shop" && strings.Contains(e.Refused, "ci was removed")
	}
	if !slices.ContainsFunc(log.entries, isDeniedRead) {
		t.Errorf("the audit log has %+v", log.entries)
	}
}
