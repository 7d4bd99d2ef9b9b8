package facts

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/shoal-cluster/shoal/service/rules/cosign"
)

const (
	// predicateKey is the annotation that gives the predicate type of a Sigstore bundle. It is used only to
	// avoid unnecessary downloads. Verification relies on the signed statement itself.
	predicateKey  = "dev.sigstore.bundle.predicateType"
	signPredicate = "https://sigstore.dev/cosign/sign/v1"

	maxPages     = 20 // the maximum number of pages that are read from an image's OCI referrers list
	maxReferrers = 50 // the maximum number of referrers that are downloaded; most of them may not be signatures
)

// attached returns the signatures that are attached to an image as OCI referrers. An unreadable signature
// does not hide the others: the error is returned together with the signatures that were found.
func (s *session) attached(ctx context.Context, at name.Digest) (found []cosign.Signature, failed error) {
	list, failed := s.referrers(ctx, at)
	for _, d := range candidates(list) {
		if len(found) >= maxSignatures || ctx.Err() != nil {
			break
		}
		more, err := s.signatures(ctx, at.Context().Digest(d.Digest.String()), false)
		// A missing manifest is not an error. A client that maintains the referrers list in a tag may have
		// removed the manifest without updating the list.
		if !isMissing(err) {
			failed = cmp.Or(failed, err)
		}
		found = append(found, more...)
	}
	return found, cmp.Or(failed, ctx.Err())
}

// candidates returns the referrers that may be signatures, the most likely first. The artifact types in the
// list only affect the order, because cosign 3.0.0 to 3.0.6 writes the media type of an empty file into the
// list if the registry has no referrers API.
func candidates(list []v1.Descriptor) []v1.Descriptor {
	unlikely := func(d v1.Descriptor) int {
		switch {
		case d.Annotations[predicateKey] == signPredicate:
			return 0
		case strings.HasPrefix(d.ArtifactType, bundleType), strings.HasPrefix(d.ArtifactType, cosignType):
			return 1
		}
		return 2
	}
	list = slices.DeleteFunc(slices.Clone(list), func(d v1.Descriptor) bool {
		says := d.Annotations[predicateKey]
		return says != "" && says != signPredicate
	})
	slices.SortStableFunc(list, func(a, b v1.Descriptor) int { return unlikely(a) - unlikely(b) })
	return list[:min(len(list), maxReferrers)]
}

// referrers returns the OCI referrers of a manifest from all pages of the registry's response. For a registry
// without the referrers API, it reads the list from a tag that clients maintain.
func (s *session) referrers(ctx context.Context, at name.Digest) ([]v1.Descriptor, error) {
	repo := at.Context()
	client, err := s.listClient(ctx, repo)
	if err != nil {
		return nil, err
	}
	var out []v1.Descriptor
	next := &url.URL{Scheme: repo.Scheme(), Host: repo.RegistryStr(), Path: "/v2/" + repo.RepositoryStr() + "/referrers/" + at.DigestStr()}
	for range maxPages {
		page, following, err := referrersPage(ctx, client, next)
		if err != nil {
			return out, err
		}
		if page == nil {
			more, err := s.taggedReferrers(ctx, at)
			return append(out, more...), err
		}
		if out = append(out, page.Manifests...); following == nil {
			return out, nil
		}
		next = following
	}
	return out, fmt.Errorf("the image's referrers list has more than %d pages", maxPages)
}

// referrersPage fetches one page of an image's OCI referrers list. It returns a nil page if the registry does
// not support the referrers API.
func referrersPage(ctx context.Context, client *http.Client, at *url.URL) (page *v1.IndexManifest, next *url.URL, err error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, at.String(), nil)
	if err != nil {
		return nil, nil, err
	}
	r.Header.Set("Accept", string(types.OCIImageIndex))
	answer, err := client.Do(r)
	if err != nil {
		return nil, nil, err
	}
	defer answer.Body.Close()
	if err := transport.CheckError(answer, http.StatusOK, http.StatusNotFound, http.StatusBadRequest, http.StatusMethodNotAllowed, http.StatusNotAcceptable); err != nil {
		return nil, nil, err
	}
	if kind, _, _ := mime.ParseMediaType(answer.Header.Get("Content-Type")); answer.StatusCode != http.StatusOK || kind != string(types.OCIImageIndex) {
		return nil, nil, nil
	}
	body, err := io.ReadAll(answer.Body)
	if err != nil {
		return nil, nil, err
	}
	page = &v1.IndexManifest{}
	if err := json.Unmarshal(body, page); err != nil {
		return nil, nil, fmt.Errorf("parse the image's referrers list: %w", err)
	}
	next, err = nextPage(answer.Request.URL, answer.Header.Values("Link"))
	return page, next, err
}

func (s *session) taggedReferrers(ctx context.Context, at name.Digest) ([]v1.Descriptor, error) {
	d, err := s.Get(ctx, at.Context().Tag(strings.Replace(at.DigestStr(), ":", "-", 1)))
	if isMissing(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	list, err := v1.ParseIndexManifest(strings.NewReader(string(d.Manifest)))
	if err != nil {
		return nil, fmt.Errorf("parse the image's referrers list: %w", err)
	}
	return list.Manifests, nil
}
