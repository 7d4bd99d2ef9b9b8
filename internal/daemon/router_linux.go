package daemon

import (
	"context"
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/lb/router"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
)

// ServeRouter runs the built-in reverse proxy in a separate process; see router.Serve. The daemon starts that
// process with routerCommand and the proxy's directory.
func ServeRouter(ctx context.Context, dir string) error {
	return router.Serve(ctx, dir, func(format string, args ...any) {
		fmt.Fprintf(os.Stderr, "router: "+format+"\n", args...)
	})
}

var routerCommand = []string{"system", "router"}

func routerDir(dataDir string) string { return filepath.Join(dataDir, "router") }

func routerConfig(dataDir, api string, certificates router.Certificates, ask func(service string), console *consoleHandler, log *zap.Logger) router.Config {
	var command []string
	if exe, err := os.Executable(); err == nil {
		command = append([]string{exe}, routerCommand...)
	}
	// Use an absolute path, because the reverse proxy's process has a different working directory.
	if abs, err := filepath.Abs(api); err == nil {
		api = abs
	}
	return router.Config{
		Dir: routerDir(dataDir), API: api, Command: command, Certificates: certificates, Ask: ask,
		Console: console, AppSession: console.apps.ask, Log: log,
	}
}

// certificateSource is a function that answers the built-in reverse proxy's requests for TLS certificates and
// ACME challenge responses.
type certificateSource func(context.Context, routeapi.CertificateQuestion) (routeapi.CertificateAnswer, error)

// certificates forwards the reverse proxy's certificate requests to the leader. The proxy keeps running while
// the node is not in a cluster, and its requests get no response during that time.
type certificates struct {
	questions chan pendingCertificateRequest
}

type pendingCertificateRequest struct {
	ctx context.Context
	routeapi.CertificateQuestion
	answer chan<- error // receives the result after the response has been written to the into field
	into   *routeapi.CertificateAnswer
}

func newCertificates() *certificates { return &certificates{make(chan pendingCertificateRequest)} }

// Certificate implements router.Certificates.
func (c *certificates) Certificate(ctx context.Context, name, protocol string) (*tls.Certificate, time.Duration, error) {
	a, err := c.ask(ctx, routeapi.CertificateQuestion{Name: name, Protocol: protocol})
	if err != nil {
		return nil, 0, err
	}
	cert, err := tls.X509KeyPair([]byte(a.Chain), []byte(a.Key.Reveal()))
	if err != nil {
		return nil, 0, fmt.Errorf("certificate for %s: %w", name, err)
	}
	return &cert, a.Again, nil
}

// Challenge implements router.Certificates.
func (c *certificates) Challenge(ctx context.Context, host, token string) (string, error) {
	a, err := c.ask(ctx, routeapi.CertificateQuestion{Name: host, Token: token})
	return a.Challenge, err
}

func (c *certificates) ask(ctx context.Context, q routeapi.CertificateQuestion) (a routeapi.CertificateAnswer, err error) {
	answer := make(chan error, 1)
	select {
	case c.questions <- pendingCertificateRequest{ctx, q, answer, &a}:
	case <-ctx.Done():
		return a, errdefs.ErrUnavailable.WithMessage("no manager is available")
	}
	return a, <-answer // This does not block forever, because the request ends when ctx is done.
}

// leaderPause is the time between two attempts to ask the leader.
const leaderPause = 200 * time.Millisecond

// isLeaderRejection reports whether an error is a rejection from the leader, as opposed to a failure to reach the leader.
func isLeaderRejection(err error) bool {
	return errdefs.IsInvalidArgument(err) || errdefs.IsNotFound(err) || errdefs.IsPermissionDenied(err) || errdefs.IsInternal(err)
}

// run forwards the reverse proxy's certificate requests to the leader, until ctx is canceled.
func (c *certificates) run(ctx context.Context, leader certificateSource) error {
	var asking sync.WaitGroup
	defer asking.Wait()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case q := <-c.questions:
			asking.Go(func() {
				until, stop := context.WithCancel(q.ctx)
				defer stop()
				defer context.AfterFunc(ctx, stop)()
				a, err := leader(until, q.CertificateQuestion)
				for err != nil && !isLeaderRejection(err) && until.Err() == nil { // Retry, because the cluster may not have a leader yet.
					select {
					case <-until.Done():
					case <-time.After(leaderPause):
						a, err = leader(until, q.CertificateQuestion)
					}
				}
				*q.into = a
				q.answer <- err
			})
		}
	}
}
