package daemon

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"shoal/cluster/acme"
	"shoal/lb/router"
)

// ServeRouter runs the HTTP router in a process of its own; see router.Serve. The daemon starts
// it with routerCommand and its directory.
func ServeRouter(ctx context.Context, dir string) error {
	return router.Serve(ctx, dir, func(format string, args ...any) {
		fmt.Fprintf(os.Stderr, "router: "+format+"\n", args...)
	})
}

var routerCommand = []string{"system", "router"}

func routerDir(dataDir string) string { return filepath.Join(dataDir, "router") }

func newRouter(dataDir, api string, certificates router.Certificates, ask func(service string), console http.Handler, log *zap.Logger) *router.Router {
	var command []string
	if exe, err := os.Executable(); err == nil {
		command = append([]string{exe}, routerCommand...)
	}
	if abs, err := filepath.Abs(api); err == nil { // the process has another working directory
		api = abs
	}
	return router.New(router.Config{Dir: routerDir(dataDir), API: api, Command: command, Certificates: certificates, Ask: ask, Console: console, Log: log})
}

// pathCertificate is where the leader answers questions of the nodes' routers.
const pathCertificate = "/shoal/certificate"

// certificateQuestion is a question of a node's router: for the certificate of a name, or for the
// answer to an authority's challenge.
type certificateQuestion struct {
	Name     string
	Protocol string `json:",omitempty"` // see router.Certificates
	Token    string `json:",omitempty"` // of a challenge
}

type certificateAnswer struct {
	acme.Answer
	Challenge string `json:",omitempty"`
}

// answerCertificate answers a question of a node's router.
func (m *manager) answerCertificate(r *http.Request) (any, error) {
	var (
		q certificateQuestion
		a certificateAnswer
	)
	err := json.NewDecoder(r.Body).Decode(&q)
	switch {
	case err != nil:
		return nil, errdefs.ErrInvalidArgument.WithMessage("unreadable question for a certificate: " + err.Error())
	case q.Token != "":
		a.Challenge, err = m.certs.Challenge(r.Context(), q.Name, q.Token)
	default:
		a.Answer, err = m.certs.Certificate(r.Context(), q.Name, q.Protocol)
	}
	return a, err
}

// certificates takes the router's questions to the leader. The router outlives memberships; while
// there is none, nobody answers.
type certificates struct{ questions chan openQuestion }

type openQuestion struct {
	ctx context.Context
	certificateQuestion
	answer chan<- error // after into is set
	into   *certificateAnswer
}

func newCertificates() *certificates { return &certificates{make(chan openQuestion)} }

// Certificate implements router.Certificates.
func (c *certificates) Certificate(ctx context.Context, name, protocol string) (*tls.Certificate, time.Duration, error) {
	a, err := c.ask(ctx, certificateQuestion{Name: name, Protocol: protocol})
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
	a, err := c.ask(ctx, certificateQuestion{Name: host, Token: token})
	return a.Challenge, err
}

func (c *certificates) ask(ctx context.Context, q certificateQuestion) (a certificateAnswer, err error) {
	answer := make(chan error, 1)
	select {
	case c.questions <- openQuestion{ctx, q, answer, &a}:
	case <-ctx.Done():
		return a, errdefs.ErrUnavailable.WithMessage("no manager can be asked")
	}
	return a, <-answer // it ends with ctx
}

// leaderPause is the time between two attempts to ask the leader.
const leaderPause = 200 * time.Millisecond

// refused reports whether an error is the leader's answer, and not a failure to ask it.
func refused(err error) bool {
	return errdefs.IsInvalidArgument(err) || errdefs.IsNotFound(err) || errdefs.IsPermissionDenied(err) || errdefs.IsInternal(err)
}

// run answers questions by asking the leader, until ctx ends.
func (c *certificates) run(ctx context.Context, leader func(ctx context.Context, path string, in, out any) error) error {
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
				err := leader(until, pathCertificate, q.certificateQuestion, q.into)
				for err != nil && !refused(err) && until.Err() == nil { // there may be no leader yet
					select {
					case <-until.Done():
					case <-time.After(leaderPause):
						err = leader(until, pathCertificate, q.certificateQuestion, q.into)
					}
				}
				q.answer <- err
			})
		}
	}
}
