package idtoken

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
)

const (
	// answerTime is the timeout for requests to an OIDC provider. refreshTime is how long a verification
	// waits for fresh keys when cached keys are available as a fallback.
	answerTime  = 5 * time.Second
	refreshTime = 500 * time.Millisecond
	// keyAge is how long signing keys are cached while the OIDC provider is reachable. They are then fetched
	// again, because the provider may have revoked a key.
	keyAge = time.Hour
)

// keys caches an OIDC provider's public keys. The cached keys keep working while the provider is unreachable.
type keys struct {
	from   source
	client *http.Client
	now    func() time.Time

	mu     sync.Mutex
	url    string      // the URL of the provider's key set (JWKS); "" until it has been discovered
	known  oidc.KeySet // the last key set that was fetched successfully; nil before the first fetch
	newest oidc.KeySet // the most recently created key set, which replaces known once it has fetched its keys
	since  time.Time   // when the key set in newest was created
}

func newKeys(from source, now func() time.Time) (*keys, error) {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	if from.ca != "" {
		roots := x509.NewCertPool()
		if !roots.AppendCertsFromPEM([]byte(from.ca)) {
			return nil, fmt.Errorf("the root certificate of %s cannot be read: set it again with --oidc-ca", from.issuer)
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: roots}
	}
	return &keys{from: from, now: now, client: &http.Client{Timeout: answerTime, Transport: newCachingTransport(transport, now)}}, nil
}

// VerifySignature implements oidc.KeySet.
func (k *keys) VerifySignature(ctx context.Context, token string) ([]byte, error) {
	known, newest, err := k.sets(ctx)
	if err != nil {
		return nil, err
	}
	if known == nil || known == newest {
		payload, err := newest.VerifySignature(ctx, token)
		k.adopt(newest, err)
		return payload, err
	}
	refresh, cancel := context.WithTimeout(ctx, refreshTime)
	defer cancel()
	payload, err := newest.VerifySignature(refresh, token)
	if errors.Is(err, ErrProviderUnavailable) || ctx.Err() == nil && errors.Is(err, context.DeadlineExceeded) {
		return known.VerifySignature(ctx, token)
	}
	k.adopt(newest, err)
	return payload, err
}

// adopt makes a key set the cached one if the OIDC provider responded. The set then holds the provider's
// current keys, regardless of whether the token was valid.
func (k *keys) adopt(set oidc.KeySet, err error) {
	if errors.Is(err, ErrProviderUnavailable) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.known = set
}

func (k *keys) sets(ctx context.Context) (known, newest oidc.KeySet, err error) {
	url, err := k.address(ctx)
	if err != nil {
		return nil, nil, err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.newest == nil || k.newest == k.known && k.now().Sub(k.since) > keyAge {
		k.newest = oidc.NewRemoteKeySet(oidc.ClientContext(context.Background(), k.client), url)
		k.since = k.now()
	}
	return k.known, k.newest, nil
}

// address returns the URL of the OIDC provider's key set. It uses OIDC discovery on the first call and caches
// the result.
func (k *keys) address(ctx context.Context) (string, error) {
	k.mu.Lock()
	url := k.url
	k.mu.Unlock()
	if url != "" {
		return url, nil
	}
	p, err := oidc.NewProvider(oidc.ClientContext(context.WithoutCancel(ctx), k.client), k.from.issuer)
	if err != nil {
		return "", err
	}
	var about struct {
		Keys string `json:"jwks_uri"`
	}
	if err := p.Claims(&about); err != nil {
		return "", err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.url = about.Keys
	return about.Keys, nil
}
