package serviceapi_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

func ofStack(stack string) func(*swarm.ServiceSpec) {
	return func(s *swarm.ServiceSpec) {
		if s.Labels == nil {
			s.Labels = map[string]string{}
		}
		s.Labels[api.StackLabel] = stack
	}
}

// sized returns an option that sets a service's replica count and the number of CPUs that each replica reserves.
func sized(replicas uint64, cpus float64) func(*swarm.ServiceSpec) {
	return func(s *swarm.ServiceSpec) {
		s.Mode.Replicated = &swarm.ReplicatedService{Replicas: &replicas}
		s.TaskTemplate.Resources = &swarm.ResourceRequirements{Reservations: &swarm.Resources{NanoCPUs: int64(cpus * 1e9)}}
	}
}

func limit(w *controltest.World, change api.QuotaChange) []string {
	w.T.Helper()
	warnings, err := serviceapi.SetQuota(w.T.Context(), w.Control, change)
	if err != nil {
		w.T.Fatal(err)
	}
	return warnings
}

func cpus(n float64) *int64 { return new(int64(n * 1e9)) }

// refusedBy fails the test unless err is a quota error that contains all of the given strings.
func refusedBy(t *testing.T, err error, says ...string) {
	t.Helper()
	if !errdefs.IsFailedPrecondition(err) {
		t.Fatalf("got %v, want a refusal", err)
	}
	for _, part := range says {
		if !strings.Contains(err.Error(), part) {
			t.Errorf("%q is missing in: %v", part, err)
		}
	}
}

func TestQuota(t *testing.T) {
	w := controltest.New(t)
	web := w.Create(controltest.Spec("shop_web", ofStack("shop"), sized(3, 2)))
	other := w.Create(controltest.Spec("blog_web", ofStack("blog"), sized(30, 2)))
	if warnings := limit(w, api.QuotaChange{Stack: "shop", NanoCPUs: cpus(8)}); len(warnings) > 0 {
		t.Errorf("warnings: %q", warnings)
	}

	_, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("shop_db", ofStack("shop"), sized(2, 1.5)), "")
	refusedBy(t, err, "stack shop", "service shop_db", "CPUs: 6 of 8 used, 3 more wanted", "shoal quota set shop --cpus 9")
	_, err = serviceapi.Create(t.Context(), w.Control, controltest.Spec("shop_db", ofStack("shop")), "")
	refusedBy(t, err, "sets no reservation or limit for them", "--reserve-cpu or --limit-cpu")
	db := w.Create(controltest.Spec("shop_db", ofStack("shop"), sized(1, 2)))
	w.Change(other.ID, sized(40, 2)) // This service belongs to another stack, so the quota does not apply.

	// A quota that is set below the current usage blocks only changes that increase usage.
	if warnings := limit(w, api.QuotaChange{Stack: "shop", NanoCPUs: cpus(4), Tasks: new(9)}); len(warnings) != 1 || !strings.Contains(warnings[0], "CPUs: 8 of 4") {
		t.Errorf("warnings: %q", warnings)
	}
	w.Change(web.ID, func(s *swarm.ServiceSpec) { s.Labels["unrelated"] = "yes" })
	w.Change(web.ID, func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Image = "busybox:2" })
	w.Change(web.ID, sized(2, 2))
	refusedBy(t, tryChange(w, web.ID, sized(3, 2)), "CPUs: 6 of 4 used, 2 more wanted")
	refusedBy(t, tryChange(w, web.ID, sized(2, 2.5)), "1 more wanted")
	w.Change(db.ID, func(s *swarm.ServiceSpec) { s.Labels = api.SetStopped(s.Labels, true) })
	refusedBy(t, tryChange(w, db.ID, func(s *swarm.ServiceSpec) { s.Labels = api.SetStopped(s.Labels, false) }), "CPUs: 4 of 4 used")
	if err := serviceapi.Remove(t.Context(), w.Control, web.ID); err != nil {
		t.Fatal(err)
	}
	w.Change(db.ID, func(s *swarm.ServiceSpec) { s.Labels = api.SetStopped(s.Labels, false) })

	if q, err := serviceapi.Quota(w.Control, "shop"); err != nil || q.Used.NanoCPUs != 2e9 || q.Limits.Tasks != 9 {
		t.Errorf("%+v, %v", q, err)
	}
	if err := serviceapi.RemoveQuota(t.Context(), w.Control, "shop"); err != nil {
		t.Fatal(err)
	}
	w.Change(db.ID, sized(100, 1))
}

// tryChange applies a change to a service's spec, and returns the error instead of failing the test.
func tryChange(w *controltest.World, id string, change func(*swarm.ServiceSpec)) error {
	s := w.Service(id)
	next := specs.Copy(s.Spec)
	change(&next)
	return serviceapi.Update(w.T.Context(), w.Control, id, serviceapi.UpdateRequest{Version: s.Version, Spec: next})
}

// TestQuotaTogether checks that concurrent requests which each fit the quota cannot exceed the quota together.
func TestQuotaTogether(t *testing.T) {
	w := controltest.New(t)
	limit(w, api.QuotaChange{Stack: "shop", Tasks: new(40)})
	const requests = 100
	errs := make([]error, requests)
	var all sync.WaitGroup
	for i := range requests {
		all.Go(func() {
			_, errs[i] = serviceapi.Create(t.Context(), w.Control, controltest.Spec(fmt.Sprint("shop_", i), ofStack("shop"), sized(2, 1)), "")
		})
	}
	all.Wait()
	made := 0
	for _, err := range errs {
		if err == nil {
			made++
		} else {
			refusedBy(t, err, "tasks: 40 of 40 used, 2 more wanted")
		}
	}
	if made != 20 {
		t.Errorf("%d services with 2 tasks each were created, and the quota allows 40 tasks", made)
	}
}

func TestQuotaCountsNewVersions(t *testing.T) {
	w := controltest.New(t)
	w.Create(controltest.Spec("shop_web", ofStack("shop"), sized(3, 1)))
	limit(w, api.QuotaChange{Stack: "shop", Tasks: new(4)})
	canary := func(n uint64) swarm.ServiceSpec {
		s := controltest.Spec("shop_web-canary", sized(n, 1))
		s.Labels = map[string]string{api.CanaryOfLabel: "shop_web", api.CanaryLabel: "10%"}
		return s
	}
	_, err := serviceapi.Create(t.Context(), w.Control, canary(2), "")
	refusedBy(t, err, "stack shop", "tasks: 3 of 4 used, 2 more wanted")
	w.Create(canary(1))
	if q, err := serviceapi.Quota(w.Control, "shop"); err != nil || q.Used.Tasks != 4 || len(q.Services) != 2 {
		t.Errorf("%+v, %v", q, err)
	}
}

func TestQuotaPorts(t *testing.T) {
	w := controltest.New(t)
	old := w.Create(controltest.Spec("shop_old", ofStack("shop"), controltest.Publish(controltest.Ingress(80, 9000))))
	warnings := limit(w, api.QuotaChange{Stack: "shop", Ports: []api.PortRange{{First: 8000, Last: 8001}}})
	if len(warnings) != 1 || !strings.Contains(warnings[0], "shop_old publishes port 9000") {
		t.Errorf("warnings: %q", warnings)
	}
	w.Change(old.ID, func(s *swarm.ServiceSpec) { s.Labels["unrelated"] = "yes" })
	for want, port := range map[string]swarm.PortConfig{
		"asks for 7999/tcp": controltest.Ingress(80, 7999),
		"asks for 8002/tcp": controltest.Host(80, 8002),
		"lets the nodes choose the published port for 80/tcp": controltest.Host(80, 0),
	} {
		_, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("shop_new", ofStack("shop"), controltest.Publish(port)), "")
		refusedBy(t, err, "stack shop", "8000-8001", want)
	}
	w.Create(controltest.Spec("shop_a", ofStack("shop"), controltest.Publish(controltest.Host(80, 8000))))
	chosen := w.Create(controltest.Spec("shop_b", ofStack("shop"), controltest.Publish(controltest.Ingress(80, 0))))
	if port := chosen.Endpoint.Ports[0].PublishedPort; port != 8001 {
		t.Errorf("port %d was chosen, and 8001 is the only free one of the stack", port)
	}
	_, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("shop_c", ofStack("shop"), controltest.Publish(controltest.Ingress(80, 0))), "")
	refusedBy(t, err, "no free port in 8000-8001")
	if port := w.Create(controltest.Spec("free", controltest.Publish(controltest.Ingress(80, 0)))).Endpoint.Ports[0].PublishedPort; port != 30000 {
		t.Errorf("a service of no stack got port %d", port)
	}
}

// TestQuotaPreview checks that a dry run applies the quota to all services of a deployment together.
func TestQuotaPreview(t *testing.T) {
	w := controltest.New(t)
	old := w.Create(controltest.Spec("shop_old", ofStack("shop"), sized(4, 1)))
	limit(w, api.QuotaChange{Stack: "shop", NanoCPUs: cpus(5)})
	wish := func(name string, n uint64) api.PreviewRequest {
		return api.PreviewRequest{Spec: controltest.Spec(name, ofStack("shop"), sized(n, 1))}
	}
	got, err := serviceapi.Preview(t.Context(), w.Control, []api.PreviewRequest{{ID: old.ID, Remove: true}, wish("shop_a", 3), wish("shop_b", 3), wish("shop_c", 1)})
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"", "", "CPUs: 3 of 5 used, 3 more wanted", "--cpus 7"} {
		if !strings.Contains(got[i].Refused, want) || want == "" && got[i].Refused != "" {
			t.Errorf("request %d: %q, want %q", i, got[i].Refused, want)
		}
	}
	if n := w.View().Services.Len(); n != 1 {
		t.Errorf("a preview left %d services", n)
	}
}

func TestQuotaInput(t *testing.T) {
	w := controltest.New(t)
	for want, change := range map[string]api.QuotaChange{
		"invalid stack":                                {Stack: "a b", Tasks: new(1)},
		"must limit CPUs, memory":                      {Stack: "shop", Tasks: new(0)},
		"-3 tasks: must not be negative":               {Stack: "shop", Tasks: new(-3)},
		"ports 5-4: the first port must be at least 1": {Stack: "shop", Ports: []api.PortRange{{First: 5, Last: 4}}},
		"-1 bytes of memory: must not be ":             {Stack: "shop", MemoryBytes: new(int64(-1))},
	} {
		if _, err := serviceapi.SetQuota(t.Context(), w.Control, change); !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want %q", change, err, want)
		}
	}
	limit(w, api.QuotaChange{Stack: "shop", Tasks: new(1)})
	if _, err := serviceapi.SetQuota(t.Context(), w.Control, api.QuotaChange{Stack: "shop", Tasks: new(0)}); err == nil || !strings.Contains(err.Error(), "shoal quota rm shop") {
		t.Errorf("the last limit was removed: %v", err)
	}
	if err := serviceapi.RemoveQuota(t.Context(), w.Control, "blog"); !errors.Is(err, errdefs.ErrNotFound) {
		t.Errorf("remove a quota that does not exist: %v", err)
	}
}
