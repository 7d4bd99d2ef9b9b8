package acme

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mholt/acmez/v3/acme"
)

func TestNext(t *testing.T) {
	now := time.Now()
	ago := func(d time.Duration) time.Time { return now.Add(-d) }
	for what, c := range map[string]struct {
		plans []plan
		name  string
		wait  time.Duration
	}{
		"nothing":                {nil, "", sweepEvery},
		"later":                  {[]plan{{name: "a", at: now.Add(time.Hour), tried: now}, {name: "b", at: now.Add(time.Minute), tried: now}}, "", time.Minute},
		"longest due":            {[]plan{{name: "a", at: ago(1)}, {name: "b", at: ago(2)}, {name: "c", at: now.Add(1)}}, "b", 0},
		"by name":                {[]plan{{name: "b", at: now}, {name: "a", at: now}}, "a", 0},
		"tried least":            {[]plan{{name: "a", at: ago(5), tried: ago(1)}, {name: "b", at: ago(4), tried: ago(2)}, {name: "c", at: ago(3), tried: ago(3)}}, "c", 0},
		"a new name first":       {[]plan{{name: "a", at: ago(5), tried: ago(1)}, {name: "b", at: now}}, "b", 0},
		"orders before asks":     {[]plan{{name: "a", ask: true}, {name: "b", at: now, tried: ago(1)}}, "b", 0},
		"asks while none is due": {[]plan{{name: "a", ask: true}, {name: "b", at: now.Add(1)}}, "a", 0},
	} {
		do, wait := next(c.plans, now)
		if do == nil {
			do = &plan{}
		}
		if do.name != c.name || wait != c.wait {
			t.Errorf("%s: %q after %s, want %q after %s", what, do.name, wait, c.name, c.wait)
		}
	}
}

// TestPauses checks that retries for a domain whose validation always fails stay within the rate limits of
// Let's Encrypt. The limits are five failures per hour and 1,152 consecutive failures, with one consecutive
// failure forgiven per day.
func TestPauses(t *testing.T) {
	start := time.Now()
	now, a := start, attempts{}
	firstHour, inARow := 0, 0.0
	for now.Sub(start) < 5*365*24*time.Hour {
		a.fail(now, retryPauses, 0, "x")
		if inARow++; now.Sub(start) < time.Hour {
			firstHour++
		}
		inARow = max(0, inARow-a.Next.Sub(now).Hours()/24)
		now = a.Next
	}
	if firstHour > 5 || firstHour < 3 || inARow > 100 {
		t.Errorf("%d attempts in the first hour, %f unforgiven after five years", firstHour, inARow)
	}
	if wait := a.Next.Sub(a.Tried); wait < 24*time.Hour || wait > 27*time.Hour {
		t.Errorf("an attempt every %s in the end", wait)
	}
	if a.fail(now, retryPauses, 50*time.Hour, "x"); a.Next.Sub(now) != 50*time.Hour {
		t.Errorf("the authority's wish for a pause of 50h became %s", a.Next.Sub(now))
	}
}

// TestRequest checks that after a forced service update, a failed certificate order is retried without
// waiting for a day. The delay must still be long enough to respect the limit of five failures per hour.
func TestRequest(t *testing.T) {
	now := time.Now()
	a := attempts{Failures: 9, Tried: now, Next: now.Add(24 * time.Hour), Request: "1"}
	if got := a.next("1", now); got != a.Next {
		t.Errorf("without a request after %s", got.Sub(now))
	}
	if got := a.next("2", now).Sub(now); got != 15*time.Minute {
		t.Errorf("with a request after %s", got)
	}
	a.Allowed = now.Add(time.Hour)
	if got := a.next("2", now); got != a.Allowed {
		t.Errorf("the authority allows it after an hour, asked after %s", got.Sub(now))
	}
	a.Next, a.Allowed = now.Add(time.Minute), time.Time{}
	if got := a.next("2", now); got != a.Next {
		t.Errorf("a request makes it wait for %s", got.Sub(now))
	}
	if earlier := now.Add(-time.Hour); a.next("1", earlier) != earlier {
		t.Error("an attempt in the future, by a clock that was wrong, keeps others from being made")
	}
}

func TestForget(t *testing.T) {
	now := time.Now()
	r := record{Names: map[string]attempts{
		"fails": {Failures: 3, Tried: now.Add(-90 * 24 * time.Hour)},
		// The record is kept so that "stack rm" followed by "stack deploy" does not reset the failure count.
		"gone":      {Failures: 3, Tried: now.Add(-24 * time.Hour)},
		"long gone": {Failures: 3, Tried: now.Add(-31 * 24 * time.Hour)},
		"just got":  {Next: now.Add(time.Minute)},
		"got":       {Next: now.Add(-time.Minute)},
	}}
	r.forget(map[string]Wanted{"fails": {}, "got": {}, "just got": {}}, now)
	if got := slices.Sorted(maps.Keys(r.Names)); !slices.Equal(got, []string{"fails", "gone", "just got"}) {
		t.Errorf("remembers %q", got)
	}
}

func TestSuggestion(t *testing.T) {
	now := time.Now()
	root, err := newRoot(now)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := newLeaf(root, "a.test", now)
	if err != nil {
		t.Fatal(err)
	}
	c, day := leaf.leaf(), 24*time.Hour
	for what, tt := range map[string]struct {
		start, end, retry time.Duration
		from, to, again   time.Duration
	}{
		"revoked":               {-2 * time.Hour, -time.Hour, 6 * time.Hour, -2 * time.Hour, -time.Hour, 6 * time.Hour},
		"later than usual":      {70 * day, 72 * day, 0, 70 * day, 72 * day, askEvery},
		"too late":              {95 * day, 99 * day, 0, 80 * day, 82 * day, askEvery},
		"asked to ask at once":  {60 * day, 62 * day, time.Second, 60 * day, 62 * day, time.Minute},
		"asked to ask too late": {60 * day, 62 * day, 40 * day, 60 * day, 62 * day, day},
	} {
		info := renewalInfo{retryAfter: tt.retry}
		info.SuggestedWindow.Start, info.SuggestedWindow.End = now.Add(tt.start), now.Add(tt.end)
		s := newSuggestion(c, info, now)
		if renew := s.renewal(c).Sub(now); renew < tt.from || renew > tt.to {
			t.Errorf("%s: renewed after %s", what, renew)
		}
		if again := s.again.Sub(now); again != tt.again {
			t.Errorf("%s: asks again after %s, want %s", what, again, tt.again)
		}
	}
	if got := (suggestion{}).renewal(c); !got.Equal(renewal(c)) {
		t.Errorf("without a suggestion renewed at %s", got)
	}
}

func TestRenewalTime(t *testing.T) {
	root, err := newRoot(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	seen := map[time.Duration]bool{}
	for range 5 {
		leaf, err := newLeaf(root, "a.test", time.Now())
		if err != nil {
			t.Fatal(err)
		}
		after := renewal(leaf.leaf()).Sub(leaf.leaf().NotBefore)
		if after < 60*24*time.Hour || after > 68*24*time.Hour {
			t.Errorf("renewed after %s", after)
		}
		seen[after] = true
	}
	if len(seen) < 2 {
		t.Error("all certificates are renewed together")
	}
}

// TestConcernsAll checks which ACME errors affect all domains. It uses the wording of the rate limit errors
// of Let's Encrypt.
func TestConcernsAll(t *testing.T) {
	limit := func(detail string) error {
		return acme.Problem{Type: acme.ProblemTypeRateLimited, Status: 429, Detail: detail}
	}
	for _, c := range []struct {
		err  error
		want bool
	}{
		{errors.New("connection refused"), true},
		{acme.Problem{Status: 500}, true},
		{acme.Problem{Status: 429}, true},
		{acme.Problem{Type: acme.ProblemTypeRateLimited, Status: 400}, true},
		{acme.Problem{Type: acme.ProblemTypeDNS, Status: 400}, false},
		{acme.Problem{Type: acme.ProblemTypeUnauthorized, Status: 403}, false},
		{limit("too many new orders (300) from this account in the last 3h0m0s, retry after 2026-01-02 03:04:05 UTC: see https://letsencrypt.org/docs/rate-limits/"), true},
		{limit(`too many failed authorizations (5) for "app.shoal.dev" in the last 1h0m0s, retry after 2026-01-02 03:04:05 UTC`), false},
		{limit(`too many certificates (50) already issued for "shoal.dev" in the last 168h0m0s, retry after 2026-01-02 03:04:05 UTC`), false},
		{limit("too many certificates (5) already issued for this exact set of identifiers in the last 168h0m0s"), false},
		{limit("Your account is temporarily prevented from requesting certificates for app.shoal.dev and possibly others. Please visit: " + portal), false},
	} {
		if got := affectsAllNames(c.err, "app.shoal.dev"); got != c.want {
			t.Errorf("%v: %v", c.err, got)
		}
	}
}

const portal = "https://portal.letsencrypt.org/sfe/v1/unpause?jwt=abc.def-g_h"

// TestLinks checks that an error message includes the URL when the user must take action on a web page of the
// certificate authority.
func TestLinks(t *testing.T) {
	for _, c := range []struct {
		p    acme.Problem
		want string
	}{
		{acme.Problem{Type: acme.ProblemTypeRateLimited, Detail: "Your account is temporarily prevented from requesting certificates for a.dev and possibly others. Please visit: " + portal}, "open this link: " + portal},
		{acme.Problem{Type: acme.ProblemTypeRateLimited, Detail: "too many new orders: see https://letsencrypt.org/docs/rate-limits/"}, "no action is needed"},
		{acme.Problem{Type: acme.ProblemTypeUserActionRequired, Instance: "https://ca.test/terms", Detail: "new terms"}, "open this link: https://ca.test/terms"},
	} {
		if got := describe(c.p, "a.dev", Settings{}); !strings.Contains(got, c.want) {
			t.Errorf("%s: %s", c.p.Detail, got)
		}
	}
}

// TestNames checks that names for which no public certificate authority (CA) issues certificates are never
// sent to a public CA.
func TestNames(t *testing.T) {
	// The two values say whether a public CA and a private CA, in that order, can issue a certificate for the name.
	for name, want := range map[string][2]bool{
		"shoal.dev": {true, true}, "a.b.shoal.co.uk": {true, true}, "xn--bcher-kva.de": {true, true},
		"web": {false, true}, "web.test": {false, true}, "web.internal": {false, true}, "nas.home.arpa": {false, true},
		"printer.local": {false, true}, "www.example.com": {false, true}, "x.example": {false, true}, "x.lan": {false, true},
		"localhost": {}, "a.localhost": {}, "10.0.0.1": {}, "8.8.8.8": {}, "2001:db8::1": {}, "*.dev": {},
		"*.shoal.dev": {true, true}, "*.shop.test": {false, true}, "*.*.shoal.dev": {}, "*.10.0.0.1": {},
		"a_b.shoal.dev": {}, "": {}, "a..b": {}, "-a.de": {}, "bücher.de": {}, "a/../b.de": {},
	} {
		for i, private := range []bool{false, true} {
			if why := uncertifiable(name, private); (why == "") != want[i] {
				t.Errorf("%q, private %v: %q", name, private, why)
			}
		}
	}
	if got := canonical("[2001:DB8::1]"); got != "2001:db8::1" {
		t.Error(got)
	}
}

func TestSettings(t *testing.T) {
	for _, c := range []struct {
		s    Settings
		good bool
	}{
		{Settings{}, true},
		{Settings{Directory: "https://ca.test/acme/dir", Email: "me@shoal.dev"}, true},
		{Settings{Directory: "http://ca.test"}, false},
		{Settings{Directory: "ca.test"}, false},
		{Settings{Email: "me"}, false},
		{Settings{Email: "a@b.c,d@e.f"}, false},
		{Settings{Root: "x"}, false},
	} {
		if err := c.s.Validate(); (err == nil) != c.good {
			t.Errorf("%+v: %v", c.s, err)
		}
	}
	if (Settings{Root: "x"}).private() {
		t.Error("Let's Encrypt is not private, whatever its root")
	}
}
