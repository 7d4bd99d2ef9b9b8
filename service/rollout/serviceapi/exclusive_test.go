package serviceapi_test

import (
	"maps"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

func exclusiveSpec(name string, labels map[string]string, change func(*swarm.ServiceSpec)) swarm.ServiceSpec {
	return controltest.Spec(name, func(s *swarm.ServiceSpec) {
		s.Labels = map[string]string{api.ExclusiveLabel: "true"}
		s.Mode = swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: new(uint64(1))}}
		maps.Copy(s.Labels, labels)
		if change != nil {
			change(s)
		}
	})
}

func TestExclusiveRefused(t *testing.T) {
	w := controltest.New(t)
	w.Create(exclusiveSpec("db", map[string]string{api.LeaseLabel: "2s"}, nil))
	startFirst := &swarm.UpdateConfig{Order: swarm.UpdateOrderStartFirst}
	for _, c := range []struct {
		labels map[string]string
		change func(*swarm.ServiceSpec)
		want   string
	}{
		{nil, func(s *swarm.ServiceSpec) { *s.Mode.Replicated.Replicas = 2 }, "only one task of service x may run at a time, but it asks for 2 replicas"},
		{nil, func(s *swarm.ServiceSpec) { s.Mode = swarm.ServiceMode{Global: &swarm.GlobalService{}} }, "it is global"},
		{nil, func(s *swarm.ServiceSpec) { s.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}} }, "it is a job"},
		{map[string]string{"swarm.cronjob.enable": "true", "swarm.cronjob.schedule": "@daily"}, nil, "it is a job"},
		{nil, func(s *swarm.ServiceSpec) { s.UpdateConfig = startFirst }, "use --update-order stop-first"},
		{nil, func(s *swarm.ServiceSpec) { s.RollbackConfig = startFirst }, "use --rollback-order stop-first"},
		{map[string]string{api.AutoscaleLabel: "1-2", api.AutoscaleConnectionsLabel: "10"}, nil, "it has shoal.autoscale=1-2"},
		{map[string]string{api.ExclusiveLabel: "false", api.CanaryOfLabel: "db", api.CanaryLabel: "10%"}, nil, "a canary would run at the same time as service db"},
		{map[string]string{api.LeaseLabel: "1s"}, nil, "must be a duration from 2s to 1h"},
		{map[string]string{api.LeaseLabel: "2h"}, nil, "must be a duration from 2s to 1h"},
		{map[string]string{api.LeaseLabel: "5s"}, func(s *swarm.ServiceSpec) { delete(s.Labels, api.ExclusiveLabel) }, "has no effect without shoal.exclusive=true"},
	} {
		_, err := serviceapi.Create(t.Context(), w.Control, exclusiveSpec("x", c.labels, c.change), "")
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
	}
}
