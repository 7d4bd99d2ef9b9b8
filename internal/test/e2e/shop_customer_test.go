package e2e

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// orderInterval is the pause between two orders. Each order starts several processes.
const orderInterval = 500 * time.Millisecond

// shopOrder is one attempt to place an order.
type shopOrder struct {
	upload   string // The shop names an upload after its checksum.
	sent     time.Time
	answered time.Time
	err      error

	mayBeLost  bool
	mustBeGone bool
}

// shopCustomer places one order after another over HTTPS, and remembers the results.
type shopCustomer struct {
	test    *testing.T // The customer outlives the subtest that starts it.
	client  *http.Client
	roots   *x509.CertPool
	address atomic.Pointer[netip.Addr]

	mu     sync.Mutex
	placed []shopOrder
}

func newShopCustomer(t *testing.T, from *testbed.Host) *shopCustomer {
	c := &shopCustomer{test: t, roots: x509.NewCertPool()}
	transport := &http.Transport{
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
			defer cancel()
			return from.Dial(ctx, network, netip.AddrPortFrom(*c.address.Load(), 443).String())
		},
		TLSClientConfig:   &tls.Config{RootCAs: c.roots},
		DisableKeepAlives: true,
	}
	// The reverse proxy may hold a request for a minute.
	c.client = &http.Client{Transport: transport, Timeout: 90 * time.Second}
	return c
}

// resolveTo changes the IP address of all the shop's domains, as an edit of the DNS records would.
func (c *shopCustomer) resolveTo(address netip.Addr) {
	c.address.Store(&address)
}

// start places orders in production until the test ends.
func (c *shopCustomer) start() {
	ctx := c.test.Context()
	var ordering sync.WaitGroup
	c.test.Cleanup(ordering.Wait)
	ordering.Go(func() {
		for ctx.Err() == nil {
			order := c.place(ctx, "shop.test")
			c.mu.Lock()
			c.placed = append(c.placed, order)
			c.mu.Unlock()
			time.Sleep(orderInterval)
		}
	})
}

func (c *shopCustomer) place(ctx context.Context, domain string) shopOrder {
	content := strings.Repeat(rand.Text(), 200)
	order := shopOrder{upload: fmt.Sprintf("%x", sha256.Sum256([]byte(content))), sent: time.Now()}
	order.err = c.post(ctx, "https://"+domain+"/?order", content)
	order.answered = time.Now()
	return order
}

func (c *shopCustomer) post(ctx context.Context, address, content string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, address, strings.NewReader(content))
	if err != nil {
		return err
	}
	response, err := c.client.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK || !strings.HasPrefix(string(body), "Placed order ") {
		return fmt.Errorf("%s: %.200q", response.Status, body)
	}
	return nil
}

func (c *shopCustomer) orders() []shopOrder {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.placed)
}

// awaitOrder waits until production has accepted an order that was sent after the call.
func (c *shopCustomer) awaitOrder(ctx context.Context) (shopOrder, error) {
	called := time.Now()
	var last shopOrder
	err := testbed.Poll(ctx, patience, func() error {
		c.mu.Lock()
		defer c.mu.Unlock()
		if len(c.placed) > 0 {
			last = c.placed[len(c.placed)-1]
		}
		if last.sent.Before(called) {
			return errNotYet
		}
		return last.err
	})
	if err != nil {
		return last, fmt.Errorf("the site does not answer: %w", err)
	}
	return last, nil
}

func (c *shopCustomer) failuresSince(since time.Time) (failures []error) {
	for _, order := range c.orders() {
		if order.err != nil && order.sent.After(since) {
			failures = append(failures, fmt.Errorf("%s: %w", order.sent.Format(time.StampMilli), order.err))
		}
	}
	return failures
}

// allowLossSince excuses the orders from the given time until now. Later orders must be kept again.
func (c *shopCustomer) allowLossSince(since time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, order := range c.placed {
		if order.answered.After(since) {
			c.placed[i].mayBeLost = true
		}
	}
}

// requireLossSince records that the orders from the given time until now must disappear with their uploads.
func (c *shopCustomer) requireLossSince(since time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, order := range c.placed {
		if order.sent.After(since) {
			c.placed[i].mustBeGone = true
		}
	}
}
