package serviceapi_test

import (
	"fmt"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/internal/test/growth"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// previewing returns a growth test that performs a dry run of creating n services.
func previewing(change func(i int, s *swarm.ServiceSpec)) growth.Prepare {
	return func(t testing.TB, n int) func() {
		w := controltest.New(t)
		var wishes []api.PreviewRequest
		for i := range n {
			s := controltest.Spec(fmt.Sprint("s", i))
			s.Labels = map[string]string{api.StackLabel: "st"}
			change(i, &s)
			wishes = append(wishes, api.PreviewRequest{Spec: s})
		}
		return func() {
			out, err := serviceapi.Preview(t.Context(), w.Control, wishes)
			if err != nil || len(out) != n || out[n-1].Refused != "" {
				t.Fatalf("%v, %+v", err, out)
			}
		}
	}
}

// creating returns a growth test that creates n services in a new cluster.
func creating(change func(i int, s *swarm.ServiceSpec)) growth.Prepare {
	return func(t testing.TB, n int) func() {
		return func() {
			w := controltest.New(t)
			for i := range n {
				s := controltest.Spec(fmt.Sprint("s", i))
				s.Labels = map[string]string{}
				change(i, &s)
				controltest.MustCreate(t, w.Control, s)
			}
		}
	}
}

func plain(int, *swarm.ServiceSpec) {}

func routed(i int, s *swarm.ServiceSpec) {
	s.Labels[api.HTTPLabel] = fmt.Sprintf("s%d.example.com", i)
}

func automaticPort(_ int, s *swarm.ServiceSpec) { controltest.Publish(controltest.Ingress(80, 0))(s) }

var kinds = []struct {
	name   string
	change func(int, *swarm.ServiceSpec)
}{{"plain", plain}, {"routes", routed}, {"ports", automaticPort}}

// TestGrowth checks that creating a service, or a dry run of that, does not repeat work for every existing service.
func TestGrowth(t *testing.T) {
	for _, kind := range kinds {
		t.Run("preview "+kind.name, func(t *testing.T) { growth.Check(t, 20, previewing(kind.change)) })
		t.Run("create "+kind.name, func(t *testing.T) { growth.Check(t, 20, creating(kind.change)) })
	}
}

func BenchmarkGrowth(b *testing.B) {
	for _, kind := range kinds {
		b.Run("preview/"+kind.name, func(b *testing.B) { growth.Bench(b, 100, previewing(kind.change)) })
		b.Run("create/"+kind.name, func(b *testing.B) { growth.Bench(b, 200, creating(kind.change)) })
	}
}
