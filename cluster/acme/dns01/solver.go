package dns01

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mholt/acmez/v3/acme"
	"github.com/miekg/dns"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
)

const (
	// prepareTimeout limits the lookups before an order.
	prepareTimeout = 2 * time.Minute
	// maxCacheTime limits the wait for the previous value of a record to expire in the CA's resolvers.
	maxCacheTime = 2 * time.Minute
	// maxObstacles limits how many nodes an error lists.
	maxObstacles = 3

	splitHorizonAdvice = `if the managers see other records than the internet does, use "shoal dns-provider set --resolver"`
)

// Solver publishes the challenges of one host, one at a time.
type Solver struct {
	client   *Client
	provider Provider
	domain   string
	at       location

	stopNodes func()
	obstacles []string
	ttl       time.Duration // of the published record
}

// Prepare finds out where the record of a host or wildcard belongs. For a delegation, it also checks that queries
// reach the nodes. The certificate authority (CA) is not involved, so failures do not count toward its rate limits.
func (c *Client) Prepare(ctx context.Context, p Provider, host string) (*Solver, error) {
	name := RecordName(host)
	if !isPlainName(name) {
		return nil, fmt.Errorf("the name %q is too long or invalid for a DNS record", name)
	}
	s := &Solver{client: c, provider: p, domain: strings.TrimPrefix(host, "*."), at: location{name: name, zone: name}}
	if p.NoCheck {
		return s, nil
	}
	ctx, cancel := context.WithTimeout(ctx, prepareTimeout)
	defer cancel()
	var err error
	s.at, err = c.locate(ctx, p, name)
	switch {
	case err != nil:
		return nil, fmt.Errorf("cannot look up the record %s (%w); %s", name, err, splitHorizonAdvice)
	case p.Method != api.DNSDelegation:
		return s, nil
	case !s.at.delegated && s.at.name != name:
		return nil, fmt.Errorf(`the record %s is a CNAME for %s, which no NS record delegates to the nodes: `+
			`add that record, or choose another method with "shoal dns-provider set"`, name, s.at.name)
	case !s.at.delegated:
		return nil, fmt.Errorf("the NS record for DNS challenges is missing: %s; %s", DelegationAdvice(host), splitHorizonAdvice)
	}
	if err := s.probeNodes(ctx); err != nil {
		return nil, err
	}
	return s, nil
}

func (s *Solver) probeNodes(ctx context.Context) error {
	probe := s.Record(testChallenge())
	if err := s.Publish(ctx, probe); err != nil {
		return err
	}
	return cmp.Or(s.check(ctx, probe), s.Withdraw(ctx, probe))
}

// Record returns the record that answers a challenge.
func (s *Solver) Record(ch acme.Challenge) Record {
	r := Record{Name: s.at.name, Value: ch.DNS01KeyAuthorization()}
	if s.provider.Method == api.DNSDelegation {
		r.Zone, r.NameServers = s.at.zone, s.at.serverNames
	} else {
		r.Domain, r.KeyAuthorization = s.domain, ch.KeyAuthorization
	}
	return r
}

// MaxDuration is the longest time that Publish, Await and Withdraw take together.
func (s *Solver) MaxDuration() time.Duration {
	return 2*commandTimeout + s.timeout() + max(s.provider.Delay, maxCacheTime)
}

func (s *Solver) timeout() time.Duration { return cmp.Or(s.provider.Timeout, defaultTimeout) }

// Publish adds a record. The caller must call Withdraw, even after an error.
func (s *Solver) Publish(ctx context.Context, r Record) error {
	s.ttl = recordTTL * time.Second
	if s.provider.Method != api.DNSDelegation {
		return s.client.change(ctx, s.provider, present, r)
	}
	s.stopNodes, s.obstacles = s.client.Nodes.ServeRecord(ctx, r)
	return nil
}

// Withdraw removes the record that Publish has added.
func (s *Solver) Withdraw(ctx context.Context, r Record) error {
	s.client.noteCached(r.Name, min(s.ttl+time.Second, maxCacheTime)) // Caches count in whole seconds.
	if s.provider.Method != api.DNSDelegation {
		return s.client.Remove(ctx, s.provider, r)
	}
	s.stopNodes()
	return nil
}

// Await waits until the CA can see a record. After each unsuccessful check, it calls waiting with the reason.
func (s *Solver) Await(ctx context.Context, r Record, waiting func(reason string)) error {
	deadline := time.Now().Add(s.timeout())
	pause := reconcile.Backoff{Min: 250 * time.Millisecond, Max: 5 * time.Second}
	for !s.provider.NoCheck {
		err := s.check(ctx, r)
		if err == nil || ctx.Err() != nil {
			break
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%w; the provider's --timeout of %s has passed; %s", err, s.timeout(), splitHorizonAdvice)
		}
		waiting(err.Error())
		pause.Wait(ctx)
	}
	// A wildcard and its apex have the same record name, and the CA must not find the value of the other order.
	notify.Sleep(ctx, max(s.provider.Delay, s.client.cacheTimeLeft(r.Name)))
	return ctx.Err()
}

// check returns an error unless all name servers that answer have a record. If none answers, the resolver decides: a
// firewall may block other DNS servers, and many routers do not forward their public IP address from inside.
func (s *Solver) check(ctx context.Context, r Record) error {
	replies := slices.DeleteFunc(s.client.queryAll(ctx, s.at.servers, r.Name), func(r reply) bool { return !r.Authoritative })
	var missing []string
	for _, reply := range replies {
		if !s.observe(reply.Msg, r) {
			missing = append(missing, reply.from.String())
		}
	}
	if len(replies) == 0 {
		if response, err := s.client.resolve(ctx, s.provider, r.Name, dns.TypeTXT); err != nil || !s.observe(response, r) {
			missing = []string{"the resolver, and its name servers do not answer the leader (see --no-check)"}
		}
	}
	switch {
	case len(missing) == 0:
		return nil
	case s.provider.Method == api.DNSDelegation:
		return s.unreachableNodes()
	}
	return fmt.Errorf("the TXT record %s has not propagated to %s", r.Name, strings.Join(missing, ", "))
}

// observe reports whether a response has a record's value, and notes its TTL.
func (s *Solver) observe(response *dns.Msg, r Record) bool {
	for _, found := range recordsOf[*dns.TXT](response.Answer, r.Name) {
		if strings.Join(found.Txt, "") == r.Value {
			s.ttl = max(s.ttl, time.Duration(found.Hdr.Ttl)*time.Second)
			return true
		}
	}
	return false
}

func (s *Solver) unreachableNodes() error {
	facts := []string{"its NS record must lead to nodes, and firewalls must let UDP and TCP port 53 through"}
	if len(s.at.servers) > 0 {
		facts = append(facts, "the record leads to "+strings.Trim(fmt.Sprint(s.at.servers), "[]"))
	} else if len(s.at.serverNames) > 0 {
		facts = append(facts, "there is no usable IP address for "+strings.Join(s.at.serverNames, ", "))
	}
	facts = append(facts, s.obstacles[:min(len(s.obstacles), maxObstacles)]...)
	return fmt.Errorf("DNS queries for %s do not reach this cluster: %s", s.at.name, strings.Join(facts, "; "))
}

func (c *Client) noteCached(name string, ttl time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cachedUntil == nil {
		c.cachedUntil = map[string]time.Time{}
	}
	maps.DeleteFunc(c.cachedUntil, func(_ string, until time.Time) bool { return time.Now().After(until) })
	c.cachedUntil[name] = time.Now().Add(ttl)
}

func (c *Client) cacheTimeLeft(name string) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Until(c.cachedUntil[name])
}
