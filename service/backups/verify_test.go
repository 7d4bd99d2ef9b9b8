package backups

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

func TestVerificationStartsNothingThatCouldBypassTheIsolation(t *testing.T) {
	bind := func(path string) func(*swarm.ServiceSpec) {
		return func(s *swarm.ServiceSpec) {
			s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeBind, Source: path, Target: path}}
		}
	}
	label := func(key, value string) func(*swarm.ServiceSpec) {
		return func(s *swarm.ServiceSpec) { s.Labels[key] = value }
	}
	p := &stackPlan{stack: "shop", data: []plannedData{{saved: Data{Name: "shop_srv", HostPath: "/srv"}, name: "shop_srv", hostPath: "/srv"}}}
	add := func(name string, change func(*swarm.ServiceSpec)) {
		p.services = append(p.services, releases.Service{Name: name, Spec: controltest.Spec(name, controltest.InStack("shop"), change)})
	}
	add("shop_clock", bind("/etc/localtime"))
	add("shop_saved", bind("/srv/uploads"))
	add("shop_socket", bind("/var/run/docker.sock"))
	add("shop_sidecar", label(api.SidecarOfLabel, "shop_socket"))
	add("shop_privileged", label(api.PrivilegedLabel, "true"))
	add("shop_pid", label(api.HostNamespacesLabel, "pid"))
	add("shop_host", controltest.OnNetworks("host"))
	add("shop_vpn", func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.CapabilityAdd = []string{"CAP_NET_ADMIN"} })
	if err := p.makeVerificationCopy("test"); err != nil {
		t.Fatal(err)
	}
	var started []string
	for _, s := range p.services {
		started = append(started, s.Name)
	}
	if diff := cmp.Diff([]string{"test_clock", "test_saved"}, started); diff != "" {
		t.Errorf("started services (-want +got):\n%s", diff)
	}
	if len(p.skipped) != 6 {
		t.Errorf("the report names %q, want six services", p.skipped)
	}
}

func TestVerificationThatStartsNoServiceIsNoProof(t *testing.T) {
	restore := &api.Restore{
		Verification: &api.StackVerification{Stack: "shop", Skipped: []string{"service shop_db was not started"}},
		Status:       api.RestoreStatus{Stack: "verify-1", EndedAt: time.Unix(1000, 0)},
	}
	state := &api.Verification{}
	record(state, resultOf(controltest.New(t).View(), restore), "verify-1")
	if got := state.Results.Stacks[0]; got.Result != api.VerifyPartial || !got.PassedAt.IsZero() {
		t.Errorf("the result is %q, last passed at %s", got.Result, got.PassedAt)
	}
}

func TestFailedVerificationKeepsTheTimeOfTheLastProof(t *testing.T) {
	first, second := time.Unix(1000, 0), time.Unix(2000, 0)
	state := &api.Verification{}
	record(state, api.StackVerification{Stack: "shop", Result: api.VerifyPassed, At: first}, "verify-1")
	record(state, api.StackVerification{Stack: "blog", Result: api.VerifyNoRoom, At: second}, "verify-2")
	record(state, api.StackVerification{Stack: "shop", Result: api.VerifyFailed, At: second, Problems: []string{"volume verify-3_data"}}, "verify-3")
	want := []api.StackVerification{
		{Stack: "blog", Result: api.VerifyNoRoom, At: second},
		{Stack: "shop", Result: api.VerifyFailed, At: second, PassedAt: first, Problems: []string{"volume shop_data"}},
	}
	if diff := cmp.Diff(want, state.Results.Stacks); diff != "" {
		t.Errorf("results (-want +got):\n%s", diff)
	}
}
