package alert

import (
	"errors"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/rollouttest"
)

func TestUpdateAlertHasNoVariables(t *testing.T) {
	now := time.Now()
	service := &api.Service{Meta: api.Meta{ID: "s1"}}
	service.Spec.Annotations = swarm.Annotations{Name: "shop_web", Labels: map[string]string{api.StackLabel: "shop"}}
	service.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(1))}
	rollouttest.SetStatus(service, &swarm.UpdateStatus{State: swarm.UpdateStatePaused, StartedAt: &now, Message: "denied: stored-value, file-value"}, nil)
	variables := &api.StackVariables{Meta: api.Meta{ID: "v1"}, Stack: "shop"}
	variables.Variables = []api.Variable{{Name: "A", Value: secret.New("stored-value")}}
	sources := &api.StackSources{Meta: api.Meta{ID: "o1"}, Stack: "shop"}
	sources.Sources.EnvFiles = []api.EnvFile{{Path: ".env", Text: secret.New("B=file-value\n")}}
	s := store.New()
	put := func(tx *store.Tx) error { return errors.Join(tx.Put(service), tx.Put(variables), tx.Put(sources)) }
	if err := s.Update(t.Context(), put); err != nil {
		t.Fatal(err)
	}
	all := conditions(facts{view: s.View(), now: now})
	if len(all) != 1 || all[0].Kind != kindUpdate || all[0].Reason != "denied: [redacted], [redacted]" {
		t.Errorf("the conditions are %+v", all)
	}
}
