package acme

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/caddyserver/certmagic"
	"github.com/mholt/acmez/v3"
	"github.com/mholt/acmez/v3/acme"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// LetsEncrypt is the ACME directory URL of the default certificate authority (CA).
const LetsEncrypt = "https://acme-v02.api.letsencrypt.org/directory"

// Settings select the ACME certificate authority (CA) that issues certificates for public domains.
type Settings struct {
	Directory string // URL of the CA's ACME directory; "" for LetsEncrypt
	Email     string // contact email address for the CA account; "" for none
	// Root is the PEM root certificate for verifying the CA's own ACME server. "" means the system's roots. A
	// CA that needs its own root is considered private, so it is also used for reserved domains.
	Root string
}

// Validate returns an error if the ACME settings are invalid.
func (s Settings) Validate() error {
	if u, err := url.Parse(s.directory()); err != nil || u.Scheme != "https" || u.Host == "" {
		return fmt.Errorf("invalid certificate authority %q: give the URL of its ACME directory, such as %s", s.Directory, LetsEncrypt)
	}
	if s.Email != "" && (strings.Count(s.Email, "@") != 1 || strings.ContainsAny(s.Email, " ,;<>?")) {
		return fmt.Errorf("invalid email address %q for the ACME account: give one address, such as admin@example.com", s.Email)
	}
	if s.Root != "" && !x509.NewCertPool().AppendCertsFromPEM([]byte(s.Root)) {
		return errors.New("the root of the ACME certificate authority has no certificate in PEM format")
	}
	return nil
}

func (s Settings) directory() string {
	if s.Directory == "" {
		return LetsEncrypt
	}
	return s.Directory
}

// private reports whether the CA is a private one, which the administrator trusts explicitly through its root
// certificate.
func (s Settings) private() bool { return s.Root != "" && s.directory() != LetsEncrypt }

// key returns the name that identifies the CA in the certificate storage.
func (s Settings) key() string {
	return strings.Trim(strings.NewReplacer("https://", "", "/", "-", ":", "-", "?", "-").Replace(s.directory()), "-")
}

// authority implements certmagic.Issuer for an ACME CA. Certmagic's own issuer is not used for two reasons.
// It would open ports for challenges on the leader, whereas in shoal any node responds to challenges. It also
// does not report when to retry.
type authority struct {
	Settings
	validation
	storage    certmagic.Storage
	replaces   *x509.Certificate // certificate that the order renews, which exempts the order from some rate limits; may be nil
	retryAfter time.Duration
	limited    bool // the CA's last response was "429 Too Many Requests"
	base       http.RoundTripper
}

// IssuerKey implements certmagic.Issuer.
func (a *authority) IssuerKey() string { return a.key() }

// Issue implements certmagic.Issuer. It tries once: the Manager decides when to retry.
func (a *authority) Issue(ctx context.Context, csr *x509.CertificateRequest) (*certmagic.IssuedCertificate, error) {
	chain, err := a.issue(ctx, csr)
	if _, explained := errors.AsType[acme.Problem](err); err != nil && a.limited && !explained {
		// Nonce requests use HEAD, so the CA's response has no body that could describe the problem.
		err = acme.Problem{Type: acme.ProblemTypeRateLimited, Status: http.StatusTooManyRequests, Detail: http.StatusText(http.StatusTooManyRequests)}
	}
	if err != nil {
		return nil, certmagic.ErrNoRetry{Err: err}
	}
	return &certmagic.IssuedCertificate{Certificate: chain}, nil
}

// client returns an ACME client, and a function that closes its connections.
func (a *authority) client() (client *acme.Client, done func()) {
	t := http.DefaultTransport.(*http.Transport).Clone()
	if a.Root != "" {
		t.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		t.TLSClientConfig.RootCAs.AppendCertsFromPEM([]byte(a.Root))
	}
	a.base = t
	return &acme.Client{Directory: a.directory(), UserAgent: "shoal", HTTPClient: &http.Client{Transport: a, Timeout: requestTimeout}}, t.CloseIdleConnections
}

func (a *authority) issue(ctx context.Context, csr *x509.CertificateRequest) ([]byte, error) {
	plain, done := a.client()
	defer done()
	client := &acmez.Client{Client: plain, ChallengeSolvers: map[string]acmez.Solver{a.challenge: a.solver}}
	account, err := a.account(ctx, plain)
	if err != nil {
		return nil, err
	}
	order, err := acmez.OrderParametersFromCSR(account, csr)
	if err != nil {
		return nil, err
	}
	order.Replaces = a.replaces
	chains, err := client.ObtainCertificate(ctx, order)
	if err != nil {
		if p := (acme.Problem{}); errors.As(err, &p) && p.Type == acme.ProblemTypeAccountDoesNotExist {
			// The CA no longer knows the account. Clear it, so that the next attempt registers the key again.
			err = errors.Join(err, a.save(ctx, account.PrivateKey, acme.Account{}))
		}
		return nil, err
	}
	if len(chains) == 0 {
		return nil, errors.New("the certificate authority sent no certificate")
	}
	return chains[0].ChainPEM, nil // the first chain is the CA's default chain
}

// requestTimeout is the timeout for one request to the CA.
const requestTimeout = 30 * time.Second

// RoundTrip implements http.RoundTripper. It records the CA's rate limit responses and Retry-After header.
func (a *authority) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := a.base.RoundTrip(r)
	a.limited = err == nil && resp.StatusCode == http.StatusTooManyRequests
	if err == nil && (resp.StatusCode == http.StatusTooManyRequests || resp.StatusCode == http.StatusServiceUnavailable) {
		a.retryAfter = retryAfter(resp.Header)
	}
	return resp, err
}

// retryAfter returns the delay from a Retry-After header, or 0 if the header is missing or invalid.
func retryAfter(h http.Header) time.Duration {
	text := h.Get("Retry-After")
	if at, err := http.ParseTime(text); err == nil {
		return max(0, time.Until(at))
	}
	s, err := strconv.Atoi(text)
	if err != nil || s < 0 {
		return 0
	}
	return time.Duration(s) * time.Second
}

// savedAccount is the stored form of an ACME account.
type savedAccount struct {
	Key     secret.Value // PEM
	Account acme.Account
}

// account returns the cluster's ACME account, and registers one if needed. The key is stored before it is
// registered, so that the next leader uses the same account if this leader fails in between.
func (a *authority) account(ctx context.Context, client *acme.Client) (acme.Account, error) {
	saved, key, err := a.load(ctx)
	if errors.Is(err, fs.ErrNotExist) {
		if key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader); err == nil {
			err = a.save(ctx, key, saved)
		}
	}
	if err != nil {
		return saved, fmt.Errorf("load or create the ACME account key: %w", err)
	}
	var contact []string
	if a.Email != "" {
		contact = []string{"mailto:" + a.Email}
	}
	known := saved.Location != ""
	if known && slices.Equal(saved.Contact, contact) {
		return saved, nil
	}
	saved.PrivateKey, saved.Contact, saved.TermsOfServiceAgreed = key, contact, true
	var now acme.Account
	if _, err = client.GetDirectory(ctx); err == nil && known {
		now, err = client.UpdateAccount(ctx, saved)
		now.Location = saved.Location // the response to an account update does not include the location
	} else if err == nil {
		now, err = client.NewAccount(ctx, saved)
	}
	if err != nil {
		return saved, fmt.Errorf("register with the certificate authority: %w", err)
	}
	now.PrivateKey, now.Contact = key, contact
	return now, a.save(ctx, key, now)
}

func (a *authority) accountKey() string { return "accounts/" + a.key() + ".json" }

func (a *authority) load(ctx context.Context) (acme.Account, crypto.Signer, error) {
	var s savedAccount
	data, err := a.storage.Load(ctx, a.accountKey())
	if err != nil {
		return s.Account, nil, err
	}
	if err := json.Unmarshal(data, &s); err != nil {
		return s.Account, nil, err
	}
	key, err := certmagic.PEMDecodePrivateKey([]byte(s.Key.Reveal()))
	s.Account.PrivateKey = key
	return s.Account, key, err
}

func (a *authority) save(ctx context.Context, key crypto.Signer, account acme.Account) error {
	text, err := certmagic.PEMEncodePrivateKey(key)
	if err != nil {
		return err
	}
	account.PrivateKey = nil
	data, err := json.Marshal(savedAccount{secret.New(string(text)), account})
	if err != nil {
		return err
	}
	return a.storage.Store(ctx, a.accountKey(), data)
}
