package clusterapi_test

import (
	"encoding/json"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// tokenWorld is a test cluster whose clock is controlled by the test.
type tokenWorld struct {
	*controltest.World
	now time.Time
}

func newTokenWorld(t *testing.T) *tokenWorld {
	w := &tokenWorld{World: controltest.New(t), now: time.Now()}
	controltest.WithRoot(t, w.Control)
	w.Upgraded("node1", true)
	w.Now = func() time.Time { return w.now }
	return w
}

func (w *tokenWorld) token(role swarm.NodeRole, ttl time.Duration, labels map[string]string) api.JoinTokenSecret {
	w.T.Helper()
	made, err := clusterapi.CreateJoinToken(w.T.Context(), w.Control, api.JoinTokenRequest{Role: role, TTL: ttl, Labels: labels})
	if err != nil {
		w.T.Fatal(err)
	}
	return made
}

// join joins the cluster like a node of the previous release, which reports no supported features.
func (w *tokenWorld) join(token string) (*api.Node, error) {
	csr, _ := controltest.CertificateRequest(w.T)
	got, err := clusterapi.Admit(w.T.Context(), w.Control, clusterapi.JoinRequest{Token: secret.New(token), Request: csr, Features: api.Features(), Addr: "10.255.0.2:2377"})
	if err != nil {
		return nil, err
	}
	n, _ := w.View().Nodes.Get(got.NodeID)
	return n, nil
}

func TestJoinTokenLabelsAndExpires(t *testing.T) {
	w := newTokenWorld(t)
	_, since := controltest.Audited(t, w.Control, 0)
	labels := map[string]string{"pool": "spot", api.RemoveAfterLabel: "1h"}
	made := w.token(swarm.NodeRoleWorker, time.Hour, labels)

	parsed, err := ca.ParseToken(made.Token)
	if own, _ := ca.ParseToken(w.View().Cluster().JoinTokens.Worker); err != nil || parsed.Digest != own.Digest {
		t.Fatalf("token %s does not pin the root: %v", made.Token, err)
	}
	entries, _ := controltest.Audited(t, w.Control, since)
	if len(entries) != 1 || !strings.Contains(entries[0], "join token "+made.ID+" for workers until "+made.Expires.Format(time.RFC3339)) {
		t.Errorf("audit log: %q", entries)
	}
	if stored, _ := json.Marshal([]any{w.View().Cluster(), entries}); strings.Contains(string(stored), parsed.Secret) {
		t.Error("the secret is stored")
	}
	if listed := clusterapi.JoinTokens(w.Control); len(listed) != 1 || listed[0].ID != made.ID || listed[0].Hash != nil {
		t.Errorf("listed: %+v", listed)
	}

	n, err := w.join(made.Token)
	if err != nil || n.Role != swarm.NodeRoleWorker || !maps.Equal(n.Spec.Labels, labels) {
		t.Fatalf("joined as %+v: %v", n, err)
	}
	if n, err := w.join(w.View().Cluster().JoinTokens.Worker); err != nil || len(n.Spec.Labels) > 0 {
		t.Errorf("with the permanent token: %+v, %v", n, err)
	}
	w.now = made.Expires
	_, err = w.join(made.Token)
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "this token expired at "+made.Expires.Format(time.RFC3339))

	w.now = w.now.Add(8 * 24 * time.Hour)
	w.token(swarm.NodeRoleWorker, 0, nil)
	if listed := clusterapi.JoinTokens(w.Control); len(listed) != 1 || listed[0].ID == made.ID {
		t.Errorf("a week after it expired: %+v", listed)
	}
}

func TestJoinTokensEnd(t *testing.T) {
	w := newTokenWorld(t)
	revoked, worker, manager := w.token(swarm.NodeRoleWorker, 0, nil), w.token(swarm.NodeRoleWorker, 0, nil), w.token(swarm.NodeRoleManager, time.Hour, nil)
	works := func(when string, made api.JoinTokenSecret, want swarm.NodeRole) {
		t.Helper()
		if role, err := clusterapi.TokenRole(w.Control, made.Token); role != want || (want == "") != errdefs.IsPermissionDenied(err) {
			t.Errorf("%s: role %q, want %q: %v", when, role, want, err)
		}
	}
	if err := clusterapi.RevokeJoinToken(t.Context(), w.Control, revoked.ID); err != nil {
		t.Fatal(err)
	}
	controltest.WantError(t, clusterapi.RevokeJoinToken(t.Context(), w.Control, revoked.ID), errdefs.IsNotFound, revoked.ID)
	works("revoked", revoked, "")
	works("another was revoked", worker, swarm.NodeRoleWorker)

	cl := w.View().Cluster()
	if err := clusterapi.Update(t.Context(), w.Control, cl.Version, cl.Spec, swarm.UpdateFlags{RotateWorkerToken: true}); err != nil {
		t.Fatal(err)
	}
	works("its role was rotated", worker, "")
	works("the other role was rotated", manager, swarm.NodeRoleManager)

	cl = w.View().Cluster()
	spec := cl.Spec
	spec.CAConfig.ForceRotate++
	if err := clusterapi.Update(t.Context(), w.Control, cl.Version, spec, swarm.UpdateFlags{}); err != nil {
		t.Fatal(err)
	}
	_, err := clusterapi.CreateJoinToken(t.Context(), w.Control, api.JoinTokenRequest{Role: swarm.NodeRoleWorker})
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "the root certificate is being rotated")
	// Make the node leave so that the root CA rotation has no node to wait for.
	if err := clusterapi.LeaveNode(t.Context(), w.Control, "node1"); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if _, err := clusterapi.RotateOnce(t.Context(), w.Control); err != nil {
			t.Fatal(err)
		}
	}
	works("the root was rotated", manager, "")
}

func TestJoinTokenIsRefused(t *testing.T) {
	w := newTokenWorld(t)
	worker := func(key, value string) api.JoinTokenRequest {
		return api.JoinTokenRequest{Role: swarm.NodeRoleWorker, Labels: map[string]string{key: value}}
	}
	for text, req := range map[string]api.JoinTokenRequest{
		`role "boss"`:                      {Role: "boss"},
		"ttl -1h0m0s":                      {Role: swarm.NodeRoleWorker, TTL: -time.Hour},
		"a manager is never removed":       {Role: swarm.NodeRoleManager, Labels: map[string]string{api.RemoveAfterLabel: "1h"}},
		"shoal.remove-after=1s: must be a": worker(api.RemoveAfterLabel, "1s"),
		"did you mean shoal.relay?":        worker("shoal.realy", "true"),
		"has no name":                      worker("", "x"),
		"have 2001 bytes":                  worker("a", strings.Repeat("x", 2000)),
	} {
		_, err := clusterapi.CreateJoinToken(t.Context(), w.Control, req)
		controltest.WantError(t, err, errdefs.IsInvalidArgument, text)
	}

	role := api.Role{Name: "swarm", Rules: []api.Rule{{Verbs: []string{string(access.Update)}, Kinds: []string{string(access.Cluster)}}}}
	if err := clusterapi.SetRole(t.Context(), w.Control, role); err != nil {
		t.Fatal(err)
	}
	_, err := clusterapi.CreateJoinToken(t.Context(), w.WithToken(api.TokenRequest{Role: role.Name}), worker("pool", "a"))
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "node")

	for range 100 {
		w.token(swarm.NodeRoleWorker, time.Hour, nil)
	}
	_, err = clusterapi.CreateJoinToken(t.Context(), w.Control, worker("pool", "a"))
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "has the maximum of 100 additional join tokens")
	w.now = w.now.Add(time.Hour)
	w.token(swarm.NodeRoleWorker, 0, nil) // The new token replaces an expired token.
	if n := len(clusterapi.JoinTokens(w.Control)); n != 100 {
		t.Errorf("%d tokens", n)
	}
}

func TestNodeSettings(t *testing.T) {
	w := controltest.New(t)
	n := &api.Node{Meta: api.Meta{ID: "n"}}
	n.Spec.Labels = map[string]string{api.RelayLabel: "stored by an earlier release"}
	w.Put(n)
	add := func(key, value string) error {
		n, _ := w.View().Nodes.Get("n")
		spec := n.Spec
		spec.Labels = maps.Clone(spec.Labels)
		spec.Labels[key] = value
		return clusterapi.UpdateNode(t.Context(), w.Control, "n", n.Version, spec)
	}
	for key, value := range map[string]string{"shoal.unknown": "x", api.RemoveAfterLabel: "90m", api.MeteredLabel: "false"} {
		if err := add(key, value); err != nil {
			t.Errorf("%s=%s: %v", key, value, err)
		}
	}
	// Release 0.2.0 accepted any value. An invalid one has no effect, and the client warns about it.
	for key, value := range map[string]string{api.RelayLabel: "maybe", api.StayLabel: "always", api.RemoveAfterLabel: "soon"} {
		if err := add(key, value); err != nil {
			t.Errorf("%s=%s: %v", key, value, err)
		}
		if api.CheckNodeSettings(map[string]string{key: value}) == nil {
			t.Errorf("%s=%s counts as valid", key, value)
		}
	}
	if n, _ := w.View().Nodes.Get("n"); n.Stays() || n.RemoveAfter() != 0 {
		t.Errorf("the invalid labels %v have an effect", n.Spec.Labels)
	}
}
