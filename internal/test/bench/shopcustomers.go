package main

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	// orderPause is the time between two orders. Each order starts several processes, so a fixed rate could overload the shop.
	orderPause = 250 * time.Millisecond
	// answerWait is how long the next order waits for the answer to an order, which may have gone to the dead host.
	answerWait   = 750 * time.Millisecond
	orderTimeout = 10 * time.Second
	// shopRecovery is how long the shop may accept no order before the experiment fails.
	shopRecovery = 3 * time.Minute
)

// order is an order that the shop has accepted.
type order struct {
	upload         string // The shop names an upload after its checksum.
	sent, answered time.Time
}

// customers place orders with uploads at least once a second.
type customers struct {
	client *http.Client

	mu      sync.Mutex
	orders  []order
	lastErr error
}

// newCustomers returns customers on the host from, who reach the shop through the reverse proxy of a manager.
func newCustomers(from, manager *testbed.Host) (*customers, error) {
	roots, ca := x509.NewCertPool(), manager.Shoal("http", "ca")
	if !roots.AppendCertsFromPEM([]byte(ca.Stdout)) {
		return nil, errors.Join(errors.New("shoal http ca printed no certificate"), ca.Err())
	}
	transport := &http.Transport{
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return from.Dial(ctx, network, net.JoinHostPort(manager.IP.String(), "443"))
		},
		TLSClientConfig:   &tls.Config{RootCAs: roots},
		DisableKeepAlives: true,
	}
	return &customers{client: &http.Client{Transport: transport, Timeout: orderTimeout}}, nil
}

// start places orders until stop is called.
func (c *customers) start(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for notify.Sleep(ctx, orderPause) {
			waiting, answered := context.WithTimeout(ctx, answerWait)
			running.Go(func() {
				defer answered()
				c.place(ctx)
			})
			<-waiting.Done()
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

func (c *customers) place(ctx context.Context) {
	content, sent := strings.Repeat(rand.Text(), 200), time.Now()
	err := c.post(ctx, content)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastErr = err
	if err == nil {
		c.orders = append(c.orders, order{upload: fmt.Sprintf("%x", sha256.Sum256([]byte(content))), sent: sent, answered: time.Now()})
	}
}

func (c *customers) post(ctx context.Context, content string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://shop.test/?order", strings.NewReader(content))
	if err != nil {
		return err
	}
	response, err := c.client.Do(request)
	if err != nil {
		return err
	}
	body, err := io.ReadAll(response.Body)
	if err == nil && !strings.HasPrefix(string(body), "Placed order ") {
		err = fmt.Errorf("%s: %.200q", response.Status, body)
	}
	return errors.Join(err, response.Body.Close())
}

func (c *customers) accepted() []order {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.orders)
}

// awaitOrder waits until the shop has accepted an order that was sent at least the given time after the call.
func (c *customers) awaitOrder(ctx context.Context, after time.Duration) error {
	earliest := time.Now().Add(after)
	return testbed.Poll(ctx, shopRecovery, func() error {
		c.mu.Lock()
		defer c.mu.Unlock()
		if slices.ContainsFunc(c.orders, func(o order) bool { return o.sent.After(earliest) }) {
			return nil
		}
		return errors.Join(errors.New("the shop accepts no order"), c.lastErr)
	})
}

// longestGapSince returns the longest time without an accepted order from a moment until the last order.
func (c *customers) longestGapSince(since time.Time) (longest time.Duration) {
	for _, o := range c.accepted() {
		if o.answered.After(since) {
			longest, since = max(longest, o.answered.Sub(since)), o.answered
		}
	}
	return longest
}
