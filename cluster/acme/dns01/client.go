package dns01

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/mholt/acmez/v3/acme"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/hostnet"
)

// Record is the TXT record of one challenge.
type Record struct {
	Name  string // fully qualified, in lower case
	Value string
	// Zone and NameServers describe the NS record that delegates Name to the nodes.
	Zone        string   `json:",omitempty"`
	NameServers []string `json:",omitempty"`
	// Domain and KeyAuthorization are for lego's mode RAW. The second is the challenge's token, a dot, and a public hash.
	Domain           string `json:",omitempty"`
	KeyAuthorization string `json:",omitempty"`
}

// Nodes is the cluster's nodes as DNS servers.
type Nodes interface {
	// ServeRecord makes the nodes answer queries for a record until stop is called or ctx is canceled. The
	// obstacles say why some nodes or IP addresses do not answer.
	ServeRecord(ctx context.Context, r Record) (stop func(), obstacles []string)
}

// Client publishes and looks up records for the leader.
type Client struct {
	Network hostnet.Network
	Nodes   Nodes
	Log     *zap.Logger

	mu sync.Mutex
	// cachedUntil says, by record name, how long resolvers may still have the value of the last challenge.
	cachedUntil map[string]time.Time
}

// action is a change of a record. The values are those of lego's exec provider.
type action string

const (
	present action = "present"
	cleanup action = "cleanup"
)

// RecordName returns the name of the TXT record for a host or wildcard.
func RecordName(host string) string { return "_acme-challenge." + strings.TrimPrefix(host, "*.") + "." }

// DelegationAdvice says which record delegates the challenges of a host to the cluster.
func DelegationAdvice(host string) string {
	return fmt.Sprintf(`add the record "%s NS HOST", where HOST resolves to public IP addresses of nodes, `+
		`or choose another method with "shoal dns-provider set"`, RecordName(host))
}

// Test adds and removes a record, to find wrong credentials before they replace working ones.
func (c *Client) Test(ctx context.Context, p Provider) error {
	if p.Method == api.DNSDelegation {
		return nil // Each host has an NS record of its own, which is checked before each order.
	}
	s, err := c.Prepare(ctx, p, p.Domain)
	if err != nil {
		return err
	}
	r := s.Record(testChallenge())
	if err := c.change(ctx, p, present, r); err != nil {
		return err
	}
	return c.Remove(context.WithoutCancel(ctx), p, r)
}

func testChallenge() acme.Challenge {
	return acme.Challenge{KeyAuthorization: rand.Text() + ".test"}
}

// Remove deletes a record at a provider with the method rfc2136 or exec.
func (c *Client) Remove(ctx context.Context, p Provider, r Record) error {
	return c.change(ctx, p, cleanup, r)
}

func (c *Client) change(ctx context.Context, p Provider, do action, r Record) (err error) {
	switch p.Method {
	case api.DNSUpdate:
		err = c.update(ctx, p, do, r)
	case api.DNSCommand:
		err = c.run(ctx, p, do, r)
	default:
		err = fmt.Errorf("the method %q does not change records", p.Method)
	}
	switch {
	case err == nil:
		return nil
	case do == present:
		return fmt.Errorf("cannot add the TXT record %s: %w", strings.TrimSuffix(r.Name, "."), err)
	}
	return fmt.Errorf("cannot remove the TXT record %s: %w", strings.TrimSuffix(r.Name, "."), err)
}
