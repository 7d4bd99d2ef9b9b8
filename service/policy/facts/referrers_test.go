package facts

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// withoutReferrers simulates a registry that predates OCI 1.1 and has no referrers API, such as distribution 2.
func withoutReferrers(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, "/referrers/") {
			http.NotFound(w, r)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// list stores the list of an image's referrers under the fallback tag, as clients do for registries that have
// no referrers API.
func (s *shelf) list(digest string, entries ...v1.Descriptor) {
	s.t.Helper()
	text, err := json.Marshal(v1.IndexManifest{SchemaVersion: 2, MediaType: types.OCIImageIndex, Manifests: entries})
	s.must(err)
	s.must(remote.Put(s.repo.Tag(strings.Replace(digest, ":", "-", 1)), rawManifest(text)))
}

type rawManifest []byte

func (m rawManifest) RawManifest() ([]byte, error)        { return m, nil }
func (m rawManifest) MediaType() (types.MediaType, error) { return types.OCIImageIndex, nil }

// entry returns the descriptor that cosign 3.0.0 to 3.0.6 writes for a manifest in the referrers list of the
// fallback tag.
func (s *shelf) entry(manifest string) v1.Descriptor {
	s.t.Helper()
	d, err := remote.Head(s.repo.Digest(manifest))
	s.must(err)
	return v1.Descriptor{MediaType: d.MediaType, Size: d.Size, Digest: d.Digest, ArtifactType: "application/vnd.oci.empty.v1+json"}
}

func TestReferrersInTag(t *testing.T) {
	key := newKey(t)
	signed := func(s *shelf) v1.Descriptor {
		return s.entry(s.refer(s.digest, key.statement(t, s.digest, signPredicate)))
	}
	for name, test := range map[string]struct {
		list func(s *shelf) []v1.Descriptor
		want string
	}{
		"type of an empty file": {func(s *shelf) []v1.Descriptor { return []v1.Descriptor{signed(s)} }, ""},
		"no type": {func(s *shelf) []v1.Descriptor {
			d := signed(s)
			d.ArtifactType = ""
			return []v1.Descriptor{d}
		}, ""},
		"behind a removed one and a report": {func(s *shelf) []v1.Descriptor {
			report := s.entry(s.refer(s.digest, key.statement(t, s.digest, "https://cosign.sigstore.dev/attestation/vuln/v1")))
			return []v1.Descriptor{signed(s), report, signed(s)}
		}, ""},
		"behind many other files": {func(s *shelf) []v1.Descriptor {
			bill := s.entry(s.digest)
			bill.ArtifactType = "application/spdx+json"
			d := signed(s)
			d.ArtifactType = "application/vnd.dev.sigstore.bundle.v0.3+json"
			return append(slices.Repeat([]v1.Descriptor{bill}, 2*maxReferrers), d)
		}, ""},
		"only a report": {func(s *shelf) []v1.Descriptor {
			return []v1.Descriptor{s.entry(s.refer(s.digest, key.statement(t, s.digest, "https://cosign.sigstore.dev/attestation/vuln/v1")))}
		}, "which is not an image signature"},
		"empty": {func(*shelf) []v1.Descriptor { return nil }, "the image has no signature"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShelf(t, withoutReferrers)
			entries := test.list(s)
			s.list(s.digest, entries...)
			if strings.HasPrefix(name, "behind a removed one") {
				s.must(remote.Delete(s.repo.Digest(entries[0].Digest.String())))
			}
			wantProblem(t, verified(t, s, api.Signers{Keys: []string{key.public}}), test.want)
		})
	}
}

// TestOldFormatRefers covers "cosign sign --registry-referrers-mode=oci-1-1", which attaches a signature in
// cosign's older format as a referrer.
func TestOldFormatRefers(t *testing.T) {
	key, s := newKey(t), newShelf(t, nil)
	img, err := mutate.Append(mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), "application/vnd.dev.cosign.artifact.sig.v1+json"), mutate.Addendum{
		Layer: static.NewLayer(payload(s.digest), "application/vnd.dev.cosign.simplesigning.v1+json"), Annotations: key.sign(t, payload(s.digest)),
	})
	s.must(err)
	s.pushReferrer(s.digest, img)
	wantProblem(t, verified(t, s, api.Signers{Keys: []string{key.public}}), "")
}

// paged makes the registry list one referrer per page. The link function returns the Link header for a page
// that is followed by more pages.
func paged(link func(r *http.Request, next string) string) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !strings.Contains(r.URL.Path, "/referrers/") {
				next.ServeHTTP(w, r)
				return
			}
			all := httptest.NewRecorder()
			next.ServeHTTP(all, r)
			var list v1.IndexManifest
			if err := json.Unmarshal(all.Body.Bytes(), &list); err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
				return
			}
			slices.SortFunc(list.Manifests, func(a, b v1.Descriptor) int { return strings.Compare(a.Digest.Hex, b.Digest.Hex) })
			page, _ := strconv.Atoi(r.URL.Query().Get("page"))
			if page+1 < len(list.Manifests) {
				w.Header().Set("Link", link(r, fmt.Sprintf("%s?page=%d", r.URL.Path, page+1)))
			}
			list.Manifests = list.Manifests[page : page+1]
			w.Header().Set("Content-Type", string(types.OCIImageIndex)+"; charset=utf-8")
			_ = json.NewEncoder(w).Encode(list)
		})
	}
}

func TestReferrersInPages(t *testing.T) {
	key, other := newKey(t), newKey(t)
	for name, link := range map[string]func(r *http.Request, next string) string{
		"relative":       func(_ *http.Request, next string) string { return "<" + next + `>; rel="next"` },
		"without quotes": func(_ *http.Request, next string) string { return "<" + next + ">;rel=next" },
		"behind another": func(_ *http.Request, next string) string {
			return `</first>; rel="first", <` + next + `>; title="x"; rel="next last"`
		},
		"absolute":                 func(r *http.Request, next string) string { return "<http://" + r.Host + next + `>; rel="next"` },
		"behind a proxy, with TLS": func(_ *http.Request, next string) string { return "<https://internal:5000" + next + `>; rel="next"` },
	} {
		t.Run(name, func(t *testing.T) {
			s := newShelf(t, paged(link))
			s.refer(s.digest, key.statement(t, s.digest, signPredicate))
			for range 4 {
				s.refer(s.digest, other.statement(t, s.digest, signPredicate))
			}
			found, err := New().Signatures(t.Context(), s.image, s.digest, nil)
			if err != nil || len(found) != 5 {
				t.Errorf("%d signatures, %v", len(found), err)
			}
			wantProblem(t, verified(t, s, api.Signers{Keys: []string{key.public}}), "")
		})
	}
}

// TestEndlessPages checks that a registry cannot keep a manager busy with an endless sequence of result pages.
func TestEndlessPages(t *testing.T) {
	pages := 0
	s := newShelf(t, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !strings.Contains(r.URL.Path, "/referrers/") {
				next.ServeHTTP(w, r)
				return
			}
			pages++
			w.Header().Set("Link", `<`+r.URL.Path+`>; rel="next"`)
			w.Header().Set("Content-Type", string(types.OCIImageIndex))
			_, _ = w.Write([]byte(`{"schemaVersion":2,"manifests":[]}`))
		})
	})
	_, err := New().Signatures(t.Context(), s.image, s.digest, nil)
	wantProblem(t, err, "more than 20 pages")
	if pages != maxPages {
		t.Errorf("asked for %d pages", pages)
	}
}

func TestNextPage(t *testing.T) {
	repo, err := name.NewRepository("registry.example.com/acme/web")
	if err != nil {
		t.Fatal(err)
	}
	at := &url.URL{Scheme: "https", Host: repo.RegistryStr(), Path: "/v2/acme/web/referrers/x"}
	for link, want := range map[string]string{
		"": "", "<": "", "</a": "", `</a>; rel="prev"`: "", `</a>; title="next"`: "",
		`</a?n=1,2>; rel="next"`:               "https://registry.example.com/a?n=1,2",
		`<http://evil.example/a>; rel="next"`:  "https://registry.example.com/a",
		`<?last=b>; rel=next`:                  "https://registry.example.com/v2/acme/web/referrers/x?last=b",
		`</a>; rel="prev", </b>; REL = "next"`: "https://registry.example.com/b",
	} {
		next, err := nextPage(at, []string{link})
		got := ""
		if next != nil {
			got = next.String()
		}
		if err != nil || got != want {
			t.Errorf("%s: %q, %v", link, got, err)
		}
	}
}
