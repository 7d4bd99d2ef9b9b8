package clusterapi_test

import (
	"encoding/pem"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
	"github.com/shoal-cluster/shoal/service/secrets"
)

// TestRotatedSecret checks that a caller who authenticated with a token's old secret before a rotation keeps
// access only as long as the old secret remains valid.
func TestRotatedSecret(t *testing.T) {
	w := controltest.New(t)
	cl := api.Clone(w.View().Cluster())
	cl.RootCA.Cert = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte("root")})
	w.Put(cl)
	now := time.Now()
	w.Now = func() time.Time { return now }
	made, err := clusterapi.CreateToken(t.Context(), w.Control, api.TokenRequest{Name: "ci", Role: access.View})
	if err != nil {
		t.Fatal(err)
	}
	rotate := func(keep time.Duration) string {
		t.Helper()
		next, err := clusterapi.RotateToken(t.Context(), w.Control, "ci", keep)
		if err != nil {
			t.Fatal(err)
		}
		return next.Secret
	}
	caller := func(secret string) access.Caller {
		t.Helper()
		c, err := w.Authenticate(secret)
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	check := func(when string, c access.Caller, want string) {
		t.Helper()
		if _, err := w.As(c); err == nil && want != "" || err != nil && (want == "" || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v, want %q", when, err, want)
		}
	}
	const replaced = "the secret of token ci was replaced"

	first := caller(made.Secret)
	check("before any rotation", first, "")
	second := caller(rotate(time.Hour))
	check("the old secret, which is kept for an hour", first, "")
	check("the new secret", second, "")
	now = now.Add(time.Hour)
	check("the old secret, an hour later", first, replaced)
	check("the new secret, an hour later", second, "")
	third := caller(rotate(0))
	check("an old secret that is not kept", second, replaced)
	check("the newest secret", third, "")

	older := first
	older.SecretFingerprint = ""
	check("a caller of whom a manager of the last release tells", older, "")
	check("what the first secret had asked for", access.OnBehalfOf(first.Requester()), "")
}

// TestUpdateToken checks that permissions can be added to a token without changing the token's secret. It
// also checks that the token can then look up objects outside its own stacks that it is allowed to use.
func TestUpdateToken(t *testing.T) {
	w := controltest.New(t)
	cl := api.Clone(w.View().Cluster())
	cl.RootCA.Cert = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte("root")})
	w.Put(cl)
	c := controltest.Config("key", []byte("x"))
	id, err := secrets.CreateFile(t.Context(), w.Control, api.KindSecret, c)
	if err != nil {
		t.Fatal(err)
	}
	made, err := clusterapi.CreateToken(t.Context(), w.Control, api.TokenRequest{Name: "ci", Role: access.Deploy, Stacks: []string{"shop"}, Allow: []string{"device"}})
	if err != nil {
		t.Fatal(err)
	}
	ci := func() *control.Control {
		t.Helper()
		caller, err := w.Authenticate(made.Secret)
		if err != nil {
			t.Fatal(err)
		}
		as, err := w.As(caller)
		if err != nil {
			t.Fatal(err)
		}
		return as
	}
	if _, err := secrets.GetSecret(ci(), "key"); !errdefs.IsNotFound(err) {
		t.Errorf("a secret of others: %v", err)
	}
	if err := clusterapi.UpdateToken(t.Context(), w.Control, "ci", api.TokenChange{AddAllow: []string{"secret:key", "device"}, RemoveAllow: []string{"device"}}); err != nil {
		t.Fatal(err)
	}
	if s, err := secrets.GetSecret(ci(), "key"); err != nil || s.ID != id {
		t.Errorf("a secret that it may use: %+v, %v", s, err)
	}
	if got := clusterapi.Tokens(w.Control)[0].Allow; len(got) != 2 {
		t.Errorf("allowed: %q", got)
	}
	controltest.WantError(t, clusterapi.UpdateToken(t.Context(), w.Control, "ci", api.TokenChange{RemoveAllow: []string{"bind"}}), errdefs.IsInvalidArgument, `privilege "bind": token ci does not have it`)
	controltest.WantError(t, clusterapi.UpdateToken(t.Context(), w.Control, "ci", api.TokenChange{AddAllow: []string{"root"}}), errdefs.IsInvalidArgument, `allow "root": the valid privileges are`)
	controltest.WantError(t, clusterapi.UpdateToken(t.Context(), ci(), "ci", api.TokenChange{AddAllow: []string{"*"}}), errdefs.IsPermissionDenied, "")
}
