package applogin

import (
	"crypto/rand"
	"crypto/subtle"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/access/appsession"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

const (
	// codeTime is how long a browser may take from the console to the route.
	codeTime = time.Minute
	// maxCodes limits the memory that users who are logged in can take. A new code replaces the oldest one.
	maxCodes = 1024
)

// codes has the codes that this manager has issued, and that no browser has used yet. Only the issuing manager knows a
// code, which is why it works only once in the whole cluster.
type codes struct {
	mu      sync.Mutex
	pending []pendingCode // the oldest comes first
}

type pendingCode struct {
	appsession.Attempt
	code, session secret.Value
	expires       time.Time
}

// ManagerOf returns the ID of the node that has issued a code.
func ManagerOf(code string) string {
	nodeID, _, _ := strings.Cut(code, ".")
	return nodeID
}

func (c *codes) add(nodeID string, attempt appsession.Attempt, session secret.Value, now time.Time) string {
	code := nodeID + "." + rand.Text()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pending = slices.DeleteFunc(c.pending, func(p pendingCode) bool { return !now.Before(p.expires) })
	if len(c.pending) >= maxCodes {
		c.pending = slices.Delete(c.pending, 0, 1)
	}
	c.pending = append(c.pending, pendingCode{Attempt: attempt, code: secret.New(code), session: session, expires: now.Add(codeTime)})
	return code
}

// redeem uses up a code, also if the request does not match it.
func (c *codes) redeem(q appsession.Request, now time.Time) appsession.Answer {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := slices.IndexFunc(c.pending, func(p pendingCode) bool { return p.code.Equal(q.Code) })
	if i < 0 {
		return appsession.Answer{Refusal: "the code is unknown, or was used already"}
	}
	p := c.pending[i]
	c.pending = slices.Delete(c.pending, i, i+1)
	isSameBrowser := subtle.ConstantTimeCompare([]byte(appsession.ChallengeOf(q.Verifier.Reveal())), []byte(p.Challenge)) == 1
	switch {
	case !now.Before(p.expires):
		return appsession.Answer{Refusal: "the code has expired"}
	case q.Host != p.Host || q.Verifier.IsZero() || !isSameBrowser:
		return appsession.Answer{Refusal: "the code is for another host or another browser"}
	}
	return appsession.Answer{Session: p.session, Back: p.Back}
}
