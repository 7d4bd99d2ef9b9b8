package facts

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/registry"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/cosign"
)

// verified asks the registry for an image's signatures and verifies them.
func verified(t *testing.T, s *shelf, who api.Signers) error {
	t.Helper()
	v, err := cosign.New(who)
	if err != nil {
		t.Fatal(err)
	}
	found, err := New().Signatures(t.Context(), s.image, s.digest, nil)
	if err != nil {
		t.Fatal(err)
	}
	return v.Verify(s.digest, found)
}

func wantProblem(t *testing.T, err error, want string) {
	t.Helper()
	if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestSignaturesByKey(t *testing.T) {
	key, other := newKey(t), newKey(t)
	ours := api.Signers{Keys: []string{key.public}}
	for name, test := range map[string]struct {
		sign func(s *shelf)
		who  api.Signers
		want string
	}{
		"in a tag":    {func(s *shelf) { s.attach(s.digest, payload(s.digest), key.sign(t, payload(s.digest))) }, ours, ""},
		"one of keys": {func(s *shelf) { s.attach(s.digest, payload(s.digest), key.sign(t, payload(s.digest))) }, api.Signers{Keys: []string{other.public, key.public}}, ""},
		"a bundle":    {func(s *shelf) { s.refer(s.digest, key.statement(t, s.digest, signPredicate)) }, ours, ""},
		"none":        {func(*shelf) {}, ours, "the image has no signature"},
		"another key": {func(s *shelf) { s.attach(s.digest, payload(s.digest), other.sign(t, payload(s.digest))) }, ours, "failed to verify signature"},
		"another key in a bundle": {
			func(s *shelf) { s.refer(s.digest, other.statement(t, s.digest, signPredicate)) }, ours, "failed to verify signature",
		},
		"for another image": {
			func(s *shelf) { s.attach(s.digest, payload(otherDigest()), key.sign(t, payload(otherDigest()))) }, ours, "the signature was made for another image",
		},
		"a bundle for another image": {
			func(s *shelf) { s.refer(s.digest, key.statement(t, otherDigest(), signPredicate)) }, ours, "the image's signature is not accepted",
		},
		"a scanner's statement": {
			func(s *shelf) {
				s.refer(s.digest, key.statement(t, s.digest, "https://cosign.sigstore.dev/attestation/vuln/v1"))
			}, ours, "which is not an image signature",
		},
		"changed since": {
			func(s *shelf) { s.attach(s.digest, payload(s.digest), key.sign(t, payload(otherDigest()))) }, ours, "failed to verify signature",
		},
		"truncated": {func(s *shelf) {
			a := key.sign(t, payload(s.digest))
			a["dev.cosignproject.cosign/signature"] = a["dev.cosignproject.cosign/signature"][:40]
			s.attach(s.digest, payload(s.digest), a)
		}, ours, "the image's signature is not accepted"},
		"empty": {func(s *shelf) { s.attach(s.digest, payload(s.digest), nil) }, ours, "the signature is empty"},
		"a truncated bundle": {
			func(s *shelf) { s.refer(s.digest, key.statement(t, s.digest, signPredicate)[:200]) }, ours, "the image's signature is not accepted",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShelf(t, nil)
			test.sign(s)
			wantProblem(t, verified(t, s, test.who), test.want)
		})
	}
}

func TestSignaturesWithoutKey(t *testing.T) {
	i, stranger := newInstance(t), newInstance(t)
	without := func(annotation string) func(a map[string]string) {
		return func(a map[string]string) { delete(a, annotation) }
	}
	for name, test := range map[string]struct {
		signed func(a map[string]string)
		who    api.Signers
		want   string
	}{
		"as it must be": {nil, i.signers(t, nil), ""},
		"an expression": {nil, i.signers(t, func(s *api.Signers) { s.Identity, s.IdentityRegexp = "", `.*@acme\.example` }), ""},
		"a part of it":  {nil, i.signers(t, func(s *api.Signers) { s.Identity, s.IdentityRegexp = "", `acme` }), "expected SAN value"},
		"somebody else": {nil, i.signers(t, func(s *api.Signers) { s.Identity = "eve@acme.example" }), "expected SAN value"},
		"other issuer":  {nil, i.signers(t, func(s *api.Signers) { s.Issuer = "https://evil.example" }), "expected issuer value"},
		"other root":    {nil, stranger.signers(t, nil), "the image's signature is not accepted"},
		"no log entry":  {without("dev.sigstore.cosign/bundle"), i.signers(t, nil), "failed to verify log inclusion"},
		"no certificate": {
			without("dev.sigstore.cosign/certificate"), i.signers(t, nil), "has no certificate",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShelf(t, nil)
			a := i.sign(t, builder, issuer, payload(s.digest))
			if test.signed != nil {
				test.signed(a)
			}
			s.attach(s.digest, payload(s.digest), a)
			wantProblem(t, verified(t, s, test.who), test.want)
		})
	}
	t.Run("an entry of another signature", func(t *testing.T) {
		s := newShelf(t, nil)
		a, b := i.sign(t, builder, issuer, payload(s.digest)), i.sign(t, builder, issuer, payload(otherDigest()))
		a["dev.sigstore.cosign/bundle"] = b["dev.sigstore.cosign/bundle"]
		s.attach(s.digest, payload(s.digest), a)
		wantProblem(t, verified(t, s, i.signers(t, nil)), "the image's signature is not accepted")
	})
}

// guarded wraps a registry handler so that it requires basic authentication.
func guarded(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user != "ci" || password != "right" {
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	})
}

func TestCredentials(t *testing.T) {
	login := func(password string) string {
		text, err := registry.EncodeAuthConfig(registry.AuthConfig{Username: "ci", Password: password})
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	s := newShelf(t, guarded)
	for name, test := range map[string]struct {
		logins []string
		want   string
	}{
		"right":               {[]string{login("right")}, ""},
		"after an old one":    {[]string{login("old"), login("right")}, ""},
		"wrong":               {[]string{login("old")}, "shoal registry login"},
		"none":                {nil, "shoal registry login"},
		"an empty object":     {[]string{base64.URLEncoding.EncodeToString([]byte("{}"))}, "shoal registry login"},
		"something different": {[]string{"x"}, "shoal registry login"},
	} {
		digest, err := New().Digest(t.Context(), s.image, test.logins)
		wantProblem(t, err, test.want)
		if test.want == "" && digest != s.digest {
			t.Errorf("%s: got digest %q, want %q", name, digest, s.digest)
		}
	}
}

func TestBadRegistries(t *testing.T) {
	long := func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !strings.Contains(r.URL.Path, "/manifests/") {
				next.ServeHTTP(w, r)
				return
			}
			for range 2 * maxAnswer >> 10 {
				fmt.Fprintf(w, "%1024s", "")
			}
		})
	}
	_, err := New().Digest(t.Context(), newShelf(t, long).image, nil)
	wantProblem(t, err, "the registry's response has more than 4 MiB")

	asked := make(chan struct{}, 10)
	hanging := func(http.Handler) http.Handler {
		return http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			asked <- struct{}{}
			<-r.Context().Done()
		})
	}
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		<-asked
		cancel()
	}()
	_, err = New().Digest(ctx, newShelf(t, hanging).image, nil)
	wantProblem(t, err, "did not answer in time")

	s := newShelf(t, nil)
	_, err = New().Digest(t.Context(), strings.Replace(s.image, ":v1", ":v2", 1), nil)
	wantProblem(t, err, "does not have the image")
}

func TestScan(t *testing.T) {
	var body string
	status := http.StatusOK
	s := newShelf(t, func(http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			raw := make([]byte, r.ContentLength)
			_, _ = r.Body.Read(raw)
			w.WriteHeader(status)
			fmt.Fprintf(w, body, strings.Contains(string(raw), otherDigest()))
		})
	})
	host, _, _ := strings.Cut(s.image, "/")
	scan := func() (*api.ScanReport, error) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		return New().Scan(ctx, "http://user:secret@"+host+"/scan", "acme/web:v1", otherDigest())
	}
	body = `{"findings":[{"id":"CVE-1-%v","severity":"High"}]}`
	r, err := scan()
	if err != nil || len(r.Findings) != 1 || r.Findings[0] != (api.Finding{ID: "CVE-1-true", Severity: api.SeverityHigh}) {
		t.Errorf("got %+v, %v", r, err)
	}
	for text, code := range map[string]int{"500": 500, "unknown report": 200} {
		body, status = `{"was it right":%v}`, code
		_, err := scan()
		wantProblem(t, err, text)
		if err != nil && strings.Contains(err.Error(), "secret") {
			t.Errorf("the error contains the password: %v", err)
		}
	}
}
