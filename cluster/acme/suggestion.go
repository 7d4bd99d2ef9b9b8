package acme

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/mholt/acmez/v3/acme"
	"go.uber.org/zap"
)

// These constants control how often to ask the CA for renewal information (RFC 9773, 4.3). The CA's
// Retry-After header is honored within the minimum and maximum intervals.
const (
	askEvery               = 12 * time.Hour
	minRenewalInfoInterval = time.Minute
	maxRenewalInfoInterval = 24 * time.Hour
	askAfterError          = 6 * time.Hour
	askTimeout             = 30 * time.Second
)

// suggestion is the time at which the CA suggests renewing a certificate. The time is earlier than usual if
// the CA has revoked the certificate or is about to.
type suggestion struct {
	of    *x509.Certificate
	renew time.Time // zero if the CA has suggested no renewal time
	again time.Time // when to ask the CA again
}

// renewalInfo is the CA's response to an ACME renewal information (ARI) request.
type renewalInfo struct {
	SuggestedWindow struct{ Start, End time.Time }
	ExplanationURL  string
	retryAfter      time.Duration // 0 if the response has no Retry-After header
}

// newSuggestion picks a renewal time within the window that the CA suggests. The position in the window is
// always the same for one certificate, and differs between certificates.
func newSuggestion(c *x509.Certificate, info renewalInfo, now time.Time) suggestion {
	start, end := info.SuggestedWindow.Start, info.SuggestedWindow.End
	wait := askEvery
	if info.retryAfter > 0 {
		wait = min(max(info.retryAfter, minRenewalInfoInterval), maxRenewalInfoInterval)
	}
	return suggestion{of: c, renew: start.Add(end.Sub(start) / 1000 * spread(c)), again: now.Add(wait)}
}

// renewal returns when to renew the certificate. Even if the CA suggests a later time, a tenth of the
// certificate's lifetime is left in case the CA is unavailable.
func (s suggestion) renewal(c *x509.Certificate) time.Time {
	if s.renew.IsZero() {
		return renewal(c)
	}
	if last := c.NotAfter.Add(-c.NotAfter.Sub(c.NotBefore) / 10); last.Before(s.renew) {
		return last
	}
	return s.renew
}

// suggested returns the CA's renewal suggestion for a certificate. The suggestion has no renewal time if the
// CA has not been asked yet.
func (m *Manager) suggested(name string, c *x509.Certificate) suggestion {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.suggestions[name]
	if s.of == nil || !s.of.Equal(c) {
		s = suggestion{of: c}
	}
	s.again = later(s.again, m.renewalInfoPausedUntil)
	return s
}

// fetchRenewalInfo fetches the CA's renewal information for the certificate of a name.
func (m *Manager) fetchRenewalInfo(ctx context.Context, name string) {
	settings := m.settings
	p := m.public(settings, name)
	if p == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	issuer := &authority{Settings: settings, storage: m.storage}
	info, err := issuer.renewalInfo(ctx, p.leaf())
	now := m.now()
	s := suggestion{of: p.leaf(), again: now.Add(max(askAfterError, issuer.retryAfter))}
	if err == nil {
		s = newSuggestion(p.leaf(), info, now)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.suggestions[name] = s
	switch {
	case err == nil && s.renew.Before(now) && now.Before(renewal(p.leaf())):
		m.cfg.Log.Warn("the certificate authority requests early renewal of a certificate", zap.String("name", name), zap.String("reason", info.ExplanationURL))
	case err != nil && affectsAllNames(err, name):
		m.renewalInfoPausedUntil = s.again
	}
}

// renewalInfo asks the CA when to renew a certificate. The ACME client's own method is not used, because it
// rejects the one-second windows that CAs return for revoked certificates.
func (a *authority) renewalInfo(ctx context.Context, c *x509.Certificate) (info renewalInfo, err error) {
	client, done := a.client()
	defer done()
	urls, err := client.GetDirectory(ctx)
	if err != nil {
		return info, err
	}
	if urls.RenewalInfo == "" {
		return info, acme.ErrUnsupported
	}
	id, err := acme.ARIUniqueIdentifier(c)
	if err != nil {
		return info, err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(urls.RenewalInfo, "/")+"/"+id, nil)
	if err != nil {
		return info, err
	}
	answer, err := client.HTTPClient.Do(r)
	if err != nil {
		return info, err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return info, acme.Problem{Status: answer.StatusCode, Detail: answer.Status}
	}
	if err := json.NewDecoder(io.LimitReader(answer.Body, 64<<10)).Decode(&info); err != nil {
		return info, acme.Problem{Type: acme.ProblemTypeMalformed, Detail: err.Error()}
	}
	if w := info.SuggestedWindow; w.Start.IsZero() || !w.Start.Before(w.End) {
		return info, acme.Problem{Type: acme.ProblemTypeMalformed, Detail: "the renewal information has no valid time window"}
	}
	info.retryAfter = retryAfter(answer.Header)
	return info, nil
}
