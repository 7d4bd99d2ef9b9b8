package applogin

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/access/appsession"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/internal/test/idp"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// cluster has the stack shop with a login at admin.test, and its private preview at pr.admin.test.
type cluster struct {
	*controltest.World
	*Authority
}

func newCluster(t *testing.T) cluster {
	w := controltest.New(t)
	controltest.WithRoot(t, w.Control)
	w.Put(&api.StackPreview{Meta: api.Meta{ID: api.NewID()}, Stack: "shop--pr", Of: "shop", Password: secret.New("sesame")})
	for id, labels := range map[string]map[string]string{
		"admin":   {api.StackLabel: "shop", api.HTTPLabel: "admin.test", api.LoginLabel: "true"},
		"public":  {api.StackLabel: "shop", api.HTTPLabel: "www.test"},
		"preview": {api.StackLabel: "shop--pr", api.HTTPLabel: "pr.admin.test"},
	} {
		w.Put(&api.Service{Meta: api.Meta{ID: id}, Spec: controltest.Spec(id, func(s *swarm.ServiceSpec) { s.Labels = labels })})
	}
	return cluster{w, New(func() *control.Control { return w.Control }, func() string { return "manager" })}
}

func (c cluster) must(err error) {
	c.T.Helper()
	if err != nil {
		c.T.Fatal(err)
	}
}

func (c cluster) token(request api.TokenRequest) string {
	made, err := clusterapi.CreateToken(c.T.Context(), c.Control, request)
	c.must(err)
	return made.Secret
}

// logins returns what the nodes know now.
func (c cluster) logins() api.AppLogins {
	v := c.View()
	signer, err := appsession.NewSigner(v.Cluster(), v.Roles.All())
	c.must(err)
	return signer.Logins(v.Tokens.All())
}

func attemptAt(service, host string) appsession.Attempt {
	return appsession.Attempt{Service: service, Host: host, Challenge: appsession.ChallengeOf("mine"), Back: "/inbox"}
}

func (c cluster) redeem(code, host, verifier string) appsession.Answer {
	answer, err := c.Answer(c.T.Context(), appsession.Request{Host: host, Code: secret.New(code), Verifier: secret.New(verifier)})
	c.must(err)
	return answer
}

func (c cluster) logIn(token string) *appsession.Session {
	c.T.Helper()
	code, _, err := c.IssueCode(c.T.Context(), token, attemptAt("admin", "admin.test"))
	c.must(err)
	session := appsession.Verify(c.logins(), c.redeem(code, "admin.test", "mine").Session.Reveal())
	if session == nil || !session.IsCurrent(c.logins(), c.Now()) {
		c.T.Fatalf("the new session is %+v", session)
	}
	return session
}

func TestWhoIsAdmitted(t *testing.T) {
	c := newCluster(t)
	for _, one := range []struct {
		name, role, stack string
		toApp, toPreview  bool
	}{
		{"owner", access.Deploy, "shop", true, true},
		{"reader", access.View, "shop", false, true},
		{"branch", access.Deploy, "shop--*", false, true},
		{"neighbor", access.Deploy, "blog", false, false},
	} {
		token := c.token(api.TokenRequest{Name: one.name, Role: one.role, Stacks: []string{one.stack}})
		for attempt, want := range map[appsession.Attempt]bool{
			attemptAt("admin", "admin.test"): one.toApp, attemptAt("preview", "pr.admin.test"): one.toPreview,
		} {
			if _, _, err := c.IssueCode(t.Context(), token, attempt); want && err != nil || !want && !errdefs.IsPermissionDenied(err) {
				t.Errorf("%s at %s: %v", one.name, attempt.Host, err)
			}
		}
		answer, err := c.Answer(t.Context(), appsession.Request{Token: secret.New(token), Audience: appsession.Audience{Stack: "shop"}})
		if err != nil || answer.Session.IsZero() == one.toApp || answer.IsForbidden == one.toApp {
			t.Errorf("the script of %s gets %+v, %v", one.name, answer, err)
		}
	}
	answer, err := c.Answer(t.Context(), appsession.Request{Token: secret.New("guess")})
	if err != nil || answer.Refusal == "" || answer.IsForbidden || !answer.Session.IsZero() {
		t.Errorf("a wrong token gets %+v, %v", answer, err)
	}
}

func TestCodesGoOnlyToRoutesWithALogin(t *testing.T) {
	c := newCluster(t)
	token := c.token(api.TokenRequest{Name: "root", Role: access.Admin})
	unbound := attemptAt("admin", "admin.test")
	unbound.Challenge = ""
	for _, attempt := range []appsession.Attempt{
		attemptAt("admin", "evil.test"), attemptAt("admin", "pr.admin.test"), attemptAt("preview", "admin.test"),
		attemptAt("public", "www.test"), attemptAt("gone", "admin.test"), unbound,
	} {
		if _, _, err := c.IssueCode(t.Context(), token, attempt); !errdefs.IsNotFound(err) {
			t.Errorf("%+v: %v", attempt, err)
		}
	}
}

func TestCodeWorksOnceInOneBrowser(t *testing.T) {
	var all codes
	now, attempt := time.Now(), attemptAt("admin", "admin.test")
	redeems := func(code, host, verifier string, after time.Duration) bool {
		q := appsession.Request{Host: host, Code: secret.New(code), Verifier: secret.New(verifier)}
		return !all.redeem(q, now.Add(after)).Session.IsZero()
	}
	for _, first := range []struct {
		host, verifier string
		after          time.Duration
		want           bool
	}{
		{"admin.test", "mine", 0, true},
		{"admin.test", "theirs", 0, false},
		{"admin.test", "", 0, false},
		{"pr.admin.test", "mine", 0, false},
		{"admin.test", "mine", codeTime, false},
	} {
		code := all.add("manager", attempt, secret.New("session"), now)
		if got := redeems(code, first.host, first.verifier, first.after); got != first.want || ManagerOf(code) != "manager" {
			t.Errorf("%+v: %t", first, got)
		}
		if redeems(code, "admin.test", "mine", 0) {
			t.Errorf("%+v: the code works again", first)
		}
	}
	for range maxCodes + 1 {
		all.add("manager", attempt, secret.New("session"), now)
	}
	if len(all.pending) != maxCodes {
		t.Errorf("%d codes are kept", len(all.pending))
	}
}

func TestChangesOfRightsEndSessions(t *testing.T) {
	c := newCluster(t)
	ctx := t.Context()
	setRole := func(verbs ...string) error {
		return clusterapi.SetRole(ctx, c.Control, api.Role{Name: "dev", Rules: []api.Rule{{Verbs: verbs, Kinds: []string{"service"}}}})
	}
	bystander := c.logIn(c.token(api.TokenRequest{Name: "bystander", Role: access.Deploy}))
	for name, change := range map[string]func(token string) error{
		"removed": func(token string) error { return clusterapi.RemoveToken(ctx, c.Control, token) },
		"role":    func(string) error { return setRole("read") },
		"rotated": func(token string) error {
			_, err := clusterapi.RotateToken(ctx, c.Control, token, 0)
			return err
		},
	} {
		c.must(setRole("read", "update"))
		session := c.logIn(c.token(api.TokenRequest{Name: name, Role: "dev"}))
		c.must(change(name))
		if session.IsCurrent(c.logins(), c.Now()) || !bystander.IsCurrent(c.logins(), c.Now()) {
			t.Errorf("%s: the session has not ended, or another one has", name)
		}
	}
	controltest.WithRoot(t, c.Control)
	if bystander.IsCurrent(c.logins(), c.Now()) {
		t.Error("a session has outlasted the root CA")
	}
}

func TestSessionExpiresWithItsCredential(t *testing.T) {
	c := newCluster(t)
	lasts := func(token string, want time.Duration) {
		t.Helper()
		if got := c.logIn(token).Expires.Sub(c.Now()); got > want || got < want-5*time.Minute {
			t.Errorf("the session lasts %s, want %s", got, want)
		}
	}
	lasts(c.token(api.TokenRequest{Name: "short", Role: access.Deploy, Expiry: time.Hour}), time.Hour)
	old := c.token(api.TokenRequest{Name: "long", Role: access.Deploy})
	lasts(old, appsession.Lifetime)
	rotated, err := clusterapi.RotateToken(t.Context(), c.Control, "long", 2*time.Hour)
	c.must(err)
	lasts(old, 2*time.Hour)
	lasts(rotated.Secret, appsession.Lifetime)
}

func TestSingleSignOn(t *testing.T) {
	c, provider := newCluster(t), idp.Start(t)
	mapGroup := func(mapping string) {
		raw, err := json.Marshal([]access.Issuer{{URL: provider.URL, ClientID: idp.ClientID, CA: provider.CA, Roles: []string{mapping}}})
		c.must(err)
		changed := api.Clone(c.View().Cluster())
		changed.Spec.Labels = map[string]string{api.OIDCLabel: string(raw)}
		c.Put(changed)
	}
	mapGroup("group=devs:deploy@shop")
	token := provider.Token(t, map[string]any{"sub": "42", "email": "ann@example.com", "groups": []string{"devs"}})
	session := c.logIn(token)
	if session.User != "ann@example.com" || time.Until(session.Expires) > time.Hour {
		t.Errorf("the session is %+v", session)
	}
	mapGroup("group=devs:view@shop")
	if _, _, err := c.IssueCode(t.Context(), token, attemptAt("admin", "admin.test")); !errdefs.IsPermissionDenied(err) || session.IsCurrent(c.logins(), c.Now()) {
		t.Errorf("after the mapping has changed, the session is current, or a login returns %v", err)
	}
}
