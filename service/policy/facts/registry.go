// Package facts queries registries and vulnerability scanners for information about images.
package facts

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/docker/docker/api/types/registry"
	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/shoal-cluster/shoal/cluster/lib/outbound"
	"github.com/shoal-cluster/shoal/cluster/lib/registryauth"
	"github.com/shoal-cluster/shoal/service/rules/cosign"
)

// These constants limit how much data is accepted from a registry for one image.
const (
	maxAnswer = 4 << 20 // the maximum size of one registry response, in bytes
	// the maximum number of signatures of each kind; an image that is signed again at each build of a base
	// image has several
	maxSignatures = 50
)

// These are the prefixes of the media types of cosign's files.
const (
	bundleType = "application/vnd.dev.sigstore.bundle" // Sigstore bundles
	cosignType = "application/vnd.dev.cosign."         // cosign's older signature format
)

// Source queries registries for images and their signatures, and vulnerability scanners for reports. Requests
// to registries are subject to the outbound connection limit in their context; see outbound.WithLimit.
type Source struct {
	certs string // the directory with registry certificates, in the same layout that the Docker engine uses
}

// New returns a Source that trusts the certificates that the local engine trusts.
func New() *Source { return &Source{certs: "/etc/docker/certs.d"} }

// Digest returns the digest that an image reference currently resolves to. logins holds credentials in the
// format of X-Registry-Auth, which are tried in order.
func (r *Source) Digest(ctx context.Context, image string, logins []string) (string, error) {
	ref, err := name.ParseReference(image)
	if err != nil {
		return "", err
	}
	var digest string
	err = r.login(ctx, ref.Context(), logins, func(s *session) error {
		d, err := s.Get(ctx, ref)
		if err == nil {
			digest = d.Digest.String()
		}
		return err
	})
	return digest, err
}

// Signatures returns an image's signatures, from both places where cosign stores them. It
// may return some together with an error.
func (r *Source) Signatures(ctx context.Context, image, digest string, logins []string) ([]cosign.Signature, error) {
	ref, err := name.ParseReference(image)
	if err != nil {
		return nil, err
	}
	at, err := name.NewDigest(ref.Context().Name() + "@" + digest)
	if err != nil {
		return nil, err
	}
	var found []cosign.Signature
	// the error from listing referrers, kept separate because registries without the referrers API may
	// respond with any status
	var failed error
	err = r.login(ctx, at.Context(), logins, func(s *session) error {
		tagged, err := s.tagged(ctx, at)
		found = tagged
		if err != nil {
			return err
		}
		var attached []cosign.Signature
		attached, failed = s.attached(ctx, at)
		found = append(found, attached...)
		return nil
	})
	if err == nil {
		err = explain(ctx, at.Context(), failed)
	}
	return found, err
}

// login calls ask with each set of credentials until the registry accepts one. The last attempt is anonymous.
func (r *Source) login(ctx context.Context, repo name.Repository, logins []string, ask func(*session) error) (err error) {
	base, err := r.transport(repo.RegistryStr())
	if err != nil {
		return err
	}
	rt := outbound.NewTransport(outbound.RegistryLimit(ctx, repo.RegistryStr()), base)
	defer rt.CloseIdleConnections()
	way := &rateLimitRecorder{RoundTripper: limited{registryauth.NewTokenServers(repo.RegistryStr(), rt)}}
	defer func() { err = way.mark(err) }()
	var refused error
	for _, auth := range append(authenticators(logins), authn.Anonymous) {
		puller, err := remote.NewPuller(remote.WithContext(ctx), remote.WithAuth(auth), remote.WithTransport(way), remote.WithRetryStatusCodes())
		if err != nil {
			return err
		}
		err = ask(&session{Puller: puller, auth: auth, transport: way})
		if !isRefused(err) {
			return explain(ctx, repo, err)
		}
		if refused == nil || registryauth.IsExpired(err.Error()) {
			refused = err
		}
	}
	if registryauth.IsExpired(refused.Error()) {
		return fmt.Errorf("registry %s: %s", repo.RegistryStr(), registryauth.ExpiredLogin)
	}
	return fmt.Errorf(
		`registry %s refuses access to %s: store credentials for the cluster with "shoal registry login": %s`,
		repo.RegistryStr(),
		repo.RepositoryStr(),
		short(refused),
	)
}

// maxReason limits how much of a registry's error text is included in messages, because that text may be a
// whole web page.
const maxReason = 300

func short(err error) string {
	text, _, _ := strings.Cut(strings.TrimSpace(err.Error()), "\n")
	if len(text) > maxReason {
		text = text[:maxReason] + "..."
	}
	return strings.ToValidUTF8(text, "?")
}

func authenticators(logins []string) (out []authn.Authenticator) {
	for _, login := range logins {
		a, err := registry.DecodeAuthConfig(login)
		if err != nil || *a == (registry.AuthConfig{}) || *a == (registry.AuthConfig{ServerAddress: a.ServerAddress}) {
			continue // Skip empty credentials, which clients send when they are not logged in.
		}
		out = append(out, authn.FromConfig(authn.AuthConfig{
			Username: a.Username, Password: a.Password, Auth: a.Auth, IdentityToken: a.IdentityToken, RegistryToken: a.RegistryToken,
		}))
	}
	return out
}

func isRefused(err error) bool {
	var answer *transport.Error
	return errors.As(err, &answer) && (answer.StatusCode == http.StatusUnauthorized || answer.StatusCode == http.StatusForbidden)
}

func isMissing(err error) bool {
	var answer *transport.Error
	return errors.As(err, &answer) && answer.StatusCode == http.StatusNotFound
}

// ErrNoImage means that a registry has answered, and does not know an image.
var ErrNoImage = errors.New("does not have the image")

func explain(ctx context.Context, repo name.Repository, err error) error {
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("registry %s did not answer in time", repo.RegistryStr())
	case errors.Is(err, outbound.ErrRefused):
		return outbound.RegistryRefused(repo.RegistryStr())
	case isMissing(err):
		return fmt.Errorf("registry %s %w", repo.RegistryStr(), ErrNoImage)
	}
	return fmt.Errorf("registry %s: %s", repo.RegistryStr(), short(err))
}

// session is a connection to a registry with one set of credentials.
type session struct {
	*remote.Puller
	auth      authn.Authenticator
	transport http.RoundTripper
}

// tagged returns the signatures in the tag sha256-DIGEST.sig.
func (s *session) tagged(ctx context.Context, at name.Digest) ([]cosign.Signature, error) {
	found, err := s.signatures(ctx, at.Context().Tag(strings.Replace(at.DigestStr(), ":", "-", 1)+".sig"), true)
	if isMissing(err) {
		return nil, nil
	}
	return found, err
}

// signatures returns the signatures in a manifest. If all is set, every layer of the manifest is treated as a
// signature regardless of its media type.
func (s *session) signatures(ctx context.Context, ref name.Reference, all bool) (found []cosign.Signature, err error) {
	layers, err := s.layers(ctx, ref)
	if err != nil {
		return nil, err
	}
	for _, l := range layers[:min(len(layers), maxSignatures)] {
		isBundle := strings.HasPrefix(string(l.MediaType), bundleType)
		if !all && !isBundle && !strings.HasPrefix(string(l.MediaType), cosignType) {
			continue
		}
		content, err := s.blob(ctx, ref.Context().Digest(l.Digest.String()))
		if err != nil {
			return found, err
		}
		if isBundle {
			found = append(found, cosign.Signature{Bundle: content})
		} else {
			found = append(found, cosign.Signature{Payload: content, Annotations: l.Annotations})
		}
	}
	return found, nil
}

func (s *session) layers(ctx context.Context, ref name.Reference) ([]v1.Descriptor, error) {
	d, err := s.Get(ctx, ref)
	if err != nil {
		return nil, err
	}
	m, err := v1.ParseManifest(strings.NewReader(string(d.Manifest)))
	if err != nil {
		return nil, fmt.Errorf("manifest %s: %w", ref.Identifier(), err)
	}
	return m.Layers, nil
}

// blob downloads a blob and checks its digest.
func (s *session) blob(ctx context.Context, at name.Digest) ([]byte, error) {
	l, err := s.Layer(ctx, at)
	if err != nil {
		return nil, err
	}
	content, err := l.Compressed() // Compressed returns the blob exactly as it is stored.
	if err != nil {
		return nil, err
	}
	defer content.Close()
	return io.ReadAll(content)
}
