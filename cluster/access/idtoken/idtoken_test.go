package idtoken

import (
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/internal/test/idp"
)

// watch is a fake clock that a test can move ahead of the real time.
type watch struct{ ahead time.Duration }

func (w *watch) now() time.Time { return time.Now().Add(w.ahead) }

func accept(p *idp.Server) access.Issuer {
	return access.Issuer{URL: p.URL, ClientID: idp.ClientID, CA: p.CA, Roles: []string{"group=ops:admin", "repository=acme/*:deploy@shop"}}
}

func TestVerify(t *testing.T) {
	people, builds, stranger := idp.Start(t), idp.Start(t), idp.Start(t)
	accepted := []access.Issuer{accept(people), accept(builds)}
	accepted[1].ClientID = "builds"
	v := New(time.Now)
	got, err := v.Verify(t.Context(), accepted, people.Token(t, map[string]any{"groups": []string{"ops"}}))
	if err != nil || got.Name != "ann@example.com" || got.ID != "42" || got.Groups[0] != "ops" || time.Until(got.Expires) < time.Minute {
		t.Errorf("%+v, %v", got, err)
	}
	got, err = v.Verify(t.Context(), accepted, builds.Token(t, map[string]any{"aud": []string{"x", "builds"}, "repository": "acme/shop"}))
	if err != nil || got.Issuer != builds.URL || got.Claims["repository"][0] != "acme/shop" {
		t.Errorf("%+v, %v", got, err)
	}

	claims := map[string]any{"iss": people.URL, "aud": idp.ClientID, "sub": "42", "exp": time.Now().Add(time.Hour).Unix()}
	unsigned, err := idp.Sign(map[string]any{"alg": "none"}, claims, func(string) ([]byte, error) { return nil, nil })
	if err != nil {
		t.Fatal(err)
	}
	// The provider's certificate is public, so a token that uses the certificate as its HMAC key must be rejected.
	symmetric, err := idp.Sign(map[string]any{"alg": "HS256"}, claims, func(text string) ([]byte, error) {
		m := hmac.New(sha256.New, []byte(people.CA))
		m.Write([]byte(text))
		return m.Sum(nil), nil
	})
	if err != nil {
		t.Fatal(err)
	}
	good := people.Token(t, nil)
	parts := strings.Split(good, ".")
	others := strings.Split(people.Token(t, map[string]any{"sub": "1"}), ".")
	for name, c := range map[string]struct{ token, want string }{
		"unknown issuer":   {stranger.Token(t, nil), "does not accept logins from the OIDC issuer"},
		"others' keys":     {stranger.Token(t, map[string]any{"iss": people.URL}), "is not valid"},
		"wrong audience":   {people.Token(t, map[string]any{"aud": "wiki"}), `expected audience "shoal"`},
		"another's client": {builds.Token(t, nil), `expected audience "builds"`},
		"expired":          {people.Token(t, map[string]any{"exp": time.Now().Add(-time.Minute).Unix()}), "log in again with"},
		"never expires":    {people.Token(t, map[string]any{"exp": nil}), "log in again with"},
		"of the future":    {people.Token(t, map[string]any{"nbf": time.Now().Add(time.Hour).Unix()}), "is not valid"},
		"of nobody":        {people.Token(t, map[string]any{"sub": ""}), "does not identify a user"},
		"unsigned":         {unsigned, "is not valid"},
		"symmetric":        {symmetric, "is not valid"},
		"changed":          {parts[0] + "." + others[1] + "." + parts[2], "is not valid"},
		"huge":             {people.Token(t, map[string]any{"groups": strings.Repeat("x", maxToken)}), "fewer groups"},
		"cut":              {"a.b.c", "check that you copied all of it"},
		"no token":         {"..", "check that you copied all of it"},
	} {
		if got, err := v.Verify(t.Context(), accepted, c.token); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %+v, %v; want %s", name, got, err, c.want)
		}
	}
}

// TestAway checks that cached signing keys keep working while the identity provider is unavailable, and that
// new keys are discovered.
func TestAway(t *testing.T) {
	p, clock := idp.Start(t), &watch{}
	p.Person(100*time.Hour, map[string]any{"sub": "42"})
	v, accepted := New(clock.now), []access.Issuer{accept(p)}
	p.SetAway(true)
	if _, err := v.Verify(t.Context(), accepted, p.Token(t, nil)); !errors.Is(err, ErrProviderUnavailable) {
		t.Fatalf("no keys: %v", err)
	}
	p.SetAway(false)
	clock.ahead += responseCacheTime
	verify := func(token string) error {
		t.Helper()
		_, err := v.Verify(t.Context(), accepted, token)
		return err
	}
	old := p.Token(t, nil)
	if err := verify(old); err != nil {
		t.Fatal(err)
	}
	p.SetAway(true)
	clock.ahead += 2 * keyAge
	if err := verify(old); err != nil {
		t.Errorf("while the provider is away: %v", err)
	}

	p.Rotate(t)
	fresh := p.Token(t, nil)
	if err := verify(fresh); !errors.Is(err, ErrProviderUnavailable) {
		t.Errorf("an unknown key while the provider is away: %v", err)
	}
	p.SetAway(false)
	clock.ahead += responseCacheTime
	if err := verify(fresh); err != nil {
		t.Errorf("the provider's new key: %v", err)
	}
	if err := verify(old); err == nil {
		t.Error("a key that the provider has withdrawn still counts")
	}
	asked := p.Asked()
	for range 20 {
		if err := verify(old); err == nil {
			t.Error("a key that the provider has withdrawn still counts")
		}
	}
	if p.Asked() != asked {
		t.Errorf("tokens with an unknown key made %d requests", p.Asked()-asked)
	}
}
