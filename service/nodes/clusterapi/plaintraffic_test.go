package clusterapi_test

import (
	"net/netip"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// joinAt joins a worker with the given data path addresses. second is its IPv6 address, or "".
func joinAt(w *controltest.World, dataPath, second string) error {
	csr, _ := controltest.CertificateRequest(w.T)
	request := clusterapi.JoinRequest{
		Token: secret.New(w.View().Cluster().JoinTokens.Worker), Request: csr, Features: api.Features(), Addr: "10.9.0.5:2377", DataPath: dataPath,
	}
	request.Second.DataPath, _ = netip.ParseAddr(second)
	_, err := clusterapi.Admit(w.T.Context(), w.Control, request)
	return err
}

func setWireGuardLabel(w *controltest.World, value string) error {
	cl := w.View().Cluster()
	spec := cl.Spec
	spec.Labels = map[string]string{api.WireGuardLabel: value}
	return clusterapi.Update(w.T.Context(), w.Control, cl.Version, spec, swarm.UpdateFlags{})
}

func TestJoinWithPublicDataPath(t *testing.T) {
	for name, c := range map[string]struct{ member, memberSecond, joining, joiningSecond, refusal string }{
		"private":                  {"10.9.0.2", "2001:db8::2", "10.9.0.5", "2001:db8::5", ""},
		"range for benchmarks":     {"10.9.0.2", "", "198.18.0.5", "", ""},
		"public":                   {"10.9.0.2", "", "192.0.2.5", "", "this machine has the public data path address 192.0.2.5"},
		"public IPv6":              {"fd00::2", "", "2001:db8::5", "", "this machine has the public data path address 2001:db8::5"},
		"public member":            {"192.0.2.2", "", "10.9.0.5", "", "node h2 has the public data path address 192.0.2.2"},
		"its second address":       {"fd00::2", "", "10.9.0.5", "2001:db8::5", "this machine has the public data path address 2001:db8::5"},
		"second address of member": {"10.9.0.2", "2001:db8::2", "fd00::5", "", "node h2 has the public data path address 2001:db8::2"},
	} {
		t.Run(name, func(t *testing.T) {
			w := controltest.New(t)
			controltest.WithRoot(t, w.Control)
			member := &api.Node{Meta: api.Meta{ID: "second"}, Addr: "10.9.0.2:2377", DataPath: c.member, Features: api.Features()}
			member.Description.Hostname = "h2"
			member.Second.DataPath, _ = netip.ParseAddr(c.memberSecond)
			w.Put(member)
			if c.refusal != "" {
				err := joinAt(w, c.joining, c.joiningSecond)
				controltest.WantError(t, err, errdefs.IsFailedPrecondition, c.refusal)
				controltest.WantError(t, err, errdefs.IsFailedPrecondition, `run "shoal swarm update --wireguard"`)
				if err := setWireGuardLabel(w, "false"); err != nil {
					t.Fatal(err)
				}
			}
			if err := joinAt(w, c.joining, c.joiningSecond); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestEarlierClusterAcceptsPublicDataPath(t *testing.T) {
	w := controltest.New(t)
	controltest.WithRoot(t, w.Control)
	cl := api.Clone(w.View().Cluster())
	cl.ProtectsPublicTraffic = false
	w.Put(cl)
	if err := joinAt(w, "192.0.2.5", ""); err != nil {
		t.Error(err)
	}
}

func TestWireGuardLabel(t *testing.T) {
	w := newMovingWorld(t)
	controltest.WantError(t, setWireGuardLabel(w.World, "true"), errdefs.IsInvalidArgument, "must be false")
	if err := setWireGuardLabel(w.World, "false"); err != nil {
		t.Fatal(err)
	}
	if err := clusterapi.StartMove(t.Context(), w.Control, api.Underlay{}); err != nil {
		t.Fatal(err)
	}
	if labels := w.View().Cluster().Spec.Labels; api.DeclinesWireGuard(labels) {
		t.Errorf("after turning WireGuard on, the labels are %v", labels)
	}
	controltest.WantError(t, setWireGuardLabel(w.World, "false"), errdefs.IsInvalidArgument, "cannot be turned off")
}
