package acme

import (
	"cmp"
	"crypto/x509"
	"errors"
	"hash/fnv"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"github.com/shoal-cluster/shoal/cluster/store"
)

// retryPauses are the delays after the first, second and later failures of a certificate order. The last
// delay repeats. Let's Encrypt allows five failures per name and hour, and pauses issuance for a name that
// keeps failing more than once a day.
var retryPauses = []time.Duration{
	30 * time.Second, 5 * time.Minute, 20 * time.Minute, time.Hour, 2 * time.Hour, 4 * time.Hour, 8 * time.Hour, 24 * time.Hour,
}

// generalPauses are the retry delays for failures that affect all names, such as a CA outage. They stay
// shorter, because the CA may recover at any time.
var generalPauses = retryPauses[:5]

const (
	// requestPause is the minimum time between a failed certificate order and a retry that a user requests.
	requestPause = 15 * time.Minute
	// successPause is the minimum time between two successful orders for the same name. It prevents a flood
	// of orders if the local clock or the CA's renewal suggestion is wrong.
	successPause = time.Hour
	// rememberFor is how long failed orders are remembered for a name that no route uses any more.
	rememberFor = 30 * 24 * time.Hour
)

// challengeTypes are the ACME challenge types that the reverse proxy answers.
var challengeTypes = []string{acme.ChallengeTypeHTTP01, acme.ChallengeTypeTLSALPN01}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// renewal returns when to renew a certificate: after about two thirds of its lifetime. Each certificate gets
// a different offset, because many certificates are first ordered at the same time.
func renewal(c *x509.Certificate) time.Time {
	life := c.NotAfter.Sub(c.NotBefore)
	return c.NotBefore.Add(life*2/3 + spread(c)*life/12/1000)
}

// spread returns a number from 0 to 999 that is derived from a certificate's hash, for use as jitter.
func spread(c *x509.Certificate) time.Duration {
	h := fnv.New32a()
	h.Write(c.Raw)
	return time.Duration(h.Sum32() % 1000)
}

// plan holds when to order the certificate for a name.
type plan struct {
	name  string
	order time.Time
	tried time.Time // time of the last attempt; zero if there was none
	// at is when the next action for this certificate is due. The action is to order the certificate or, if
	// the field "ask" is true, to ask the CA whether to renew earlier.
	at  time.Time
	ask bool // the next action is to ask the CA whether to renew earlier

	request  string // see Wanted.Request
	failures int
	provider provider
}

// next returns the certificate plan to run now, or how long to wait for one. The most recently tried name
// goes last, so that other names get a turn if the CA rejects that name with an error that seems to affect
// all names.
func next(plans []plan, now time.Time) (do *plan, wait time.Duration) {
	wait = sweepEvery
	var first *plan
	for i := range plans {
		p := &plans[i]
		switch {
		case p.at.After(now):
			wait = min(wait, p.at.Sub(now))
		case first == nil || cmp.Or(rank(p)-rank(first), p.tried.Compare(first.tried), p.at.Compare(first.at), strings.Compare(p.name, first.name)) < 0:
			first = p
		}
	}
	if first == nil {
		return nil, wait
	}
	return first, 0
}

func rank(p *plan) int {
	if p.ask {
		return 1
	}
	return 0
}

// affectsAllNames reports whether a certificate order failed for a reason that affects all names: the CA is
// unreachable, has an internal error, or is rate limiting requests.
func affectsAllNames(err error, name string) bool {
	var p acme.Problem
	if !errors.As(err, &p) {
		return true
	}
	switch p.Type {
	case acme.ProblemTypeRateLimited:
		return !limitsName(p.Detail, name)
	case acme.ProblemTypeServerInternal, acme.ProblemTypeAccountDoesNotExist,
		acme.ProblemTypeExternalAccountRequired, acme.ProblemTypeUserActionRequired,
		acme.ProblemTypeInvalidContact, acme.ProblemTypeUnsupportedContact:
		return true
	}
	return p.Status == http.StatusTooManyRequests || p.Status >= 500
}

// limitsName reports whether a rate limit error applies only to one name or its domain. In that case, the
// CA's message mentions the name or domain, or the order's "exact set of" identifiers.
func limitsName(detail, name string) bool {
	words := strings.FieldsFunc(strings.ToLower(detail), func(r rune) bool {
		return r <= ' ' || strings.ContainsRune(`"'(),:;`, r)
	})
	for domain := name; strings.Contains(domain, "."); _, domain, _ = strings.Cut(domain, ".") {
		if slices.ContainsFunc(words, func(w string) bool { return strings.TrimSuffix(w, ".") == domain }) {
			return true
		}
	}
	return strings.Contains(detail, "exact set of")
}

// expiredCertificateFolders returns the storage folders of the expired certificates that no route uses.
func expiredCertificateFolders(v *store.View, wanted []string, now time.Time) []string {
	var out []string
	for _, f := range below(v, "certificates") {
		name := strings.TrimPrefix(f.Spec.Name, Prefix)
		if path.Ext(name) != ".crt" || slices.Contains(wanted, path.Base(path.Dir(name))) {
			continue
		}
		data, _ := f.Join(v.Chunks.Get)
		certs, _, err := parseBlocks(data)
		if err != nil || len(certs) == 0 || now.After(certs[0].NotAfter) {
			out = append(out, path.Dir(name))
		}
	}
	return out
}
