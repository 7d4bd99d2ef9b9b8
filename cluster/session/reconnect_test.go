package session

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap/zaptest"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// scripted is a fake transport to a manager, in which the test plays the manager's side of each session.
type scripted struct {
	http.RoundTripper
	open func() (io.ReadWriteCloser, error)
}

func (s scripted) Upgrade(*http.Request) (*http.Response, error) {
	stream, err := s.open()
	if err != nil {
		return nil, err
	}
	return &http.Response{StatusCode: http.StatusSwitchingProtocols, Body: stream}, nil
}

// play opens a fake session and returns the node's end. The leader's end first sends the given frames and is
// then passed to serve.
func play(serve func(net.Conn), frames ...leaderFrame) io.ReadWriteCloser {
	node, leader := net.Pipe()
	go func() {
		defer leader.Close()
		if _, err := leader.Write(encode(frames...)); err == nil {
			serve(leader)
		}
	}()
	return node
}

func keepSilent(c net.Conn) { _, _ = io.Copy(io.Discard, c) }

func hangUp(c net.Conn) {
	// Ignore the error, because reading from a closed connection returns immediately anyway.
	_ = c.SetReadDeadline(time.Now().Add(time.Second))
	keepSilent(c)
}

var meteredWelcome = leaderFrame{Welcome: &welcome{Heartbeat: defaultHeartbeat, Interval: meteredInterval, Metered: true}}

// scriptedClient runs a session client until the test ends. It calls open for each connection attempt, with
// attempts numbered from 1.
func scriptedClient(t *testing.T, applied func(*api.NodeState), open func(attempt int64) (io.ReadWriteCloser, error)) (*Client, *atomic.Int64) {
	var attempts atomic.Int64
	c := NewClient(ClientConfig{
		Leader: func(context.Context) (Transport, string, error) {
			return scripted{open: func() (io.ReadWriteCloser, error) { return open(attempts.Add(1)) }}, "https://leader", nil
		},
		Apply: func(_ context.Context, s *api.NodeState) error { applied(s); return nil },
		Log:   zaptest.NewLogger(t),
	})
	c.Hello(Hello{})
	background(t, c.Run)
	return c, &attempts
}

func TestMeteredBackoff(t *testing.T) {
	for name, c := range map[string]struct {
		err         error
		least, most int64 // The expected range for the number of connection attempts in five minutes.
	}{
		"the link is down":  {fmt.Errorf("connect: %w", &net.OpError{Op: "dial", Err: context.DeadlineExceeded}), 100, 300},
		"a manager refuses": {errors.New("tls: bad certificate"), 6, 20},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, attempts := scriptedClient(t, nil, func(attempt int64) (io.ReadWriteCloser, error) {
					if attempt == 1 {
						return play(hangUp, meteredWelcome), nil
					}
					return nil, c.err
				})
				time.Sleep(5 * time.Minute)
				before := attempts.Load()
				time.Sleep(5 * time.Minute)
				if n := attempts.Load() - before; n < c.least || n > c.most {
					t.Errorf("%d attempts, want %d to %d", n, c.least, c.most)
				}
			})
		})
	}
}

// TestMeteredLeaseOutlastsItsLeader checks that a node on a metered link looks for another leader before its
// task lease expires, and stays with a leader that responds.
func TestMeteredLeaseOutlastsItsLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		renew := func(conn net.Conn) {
			frames := newFrameReader(conn)
			for {
				var f nodeFrame
				if frames.next(&f) != nil {
					return
				}
				if f.Renew != nil {
					_, _ = conn.Write(encode(leaderFrame{Renewed: f.Renew})) // Ignore a write error, because the next read then fails as well.
				}
			}
		}
		c, attempts := scriptedClient(t, nil, func(attempt int64) (io.ReadWriteCloser, error) {
			if attempt == 1 {
				return play(keepSilent, meteredWelcome), nil
			}
			return play(renew, meteredWelcome), nil
		})
		for _, pause := range []time.Duration{time.Second, 2 * time.Second, 2 * time.Second, 10 * time.Second, 10 * time.Second} {
			time.Sleep(pause)
			ctx, cancel := context.WithTimeout(t.Context(), api.DefaultLease/2)
			_, err := c.Renew(ctx, []string{"t1"})
			cancel()
			if err != nil {
				t.Fatalf("the lease is not renewed: %v", err)
			}
		}
		if n := attempts.Load(); n != 2 {
			t.Errorf("%d sessions, want 2", n)
		}
	})
}

// TestDeposedLeaderSendsNoState checks that a node ignores the state from a leader with an earlier Raft term,
// unless that leader remains in place for some time.
func TestDeposedLeaderSendsNoState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var index atomic.Uint64
		leader := func(term, index uint64) io.ReadWriteCloser {
			return play(hangUp, leaderFrame{Welcome: &welcome{Heartbeat: defaultHeartbeat, Term: term}},
				leaderFrame{Node: &api.Node{}}, leaderFrame{Commit: &commit{Number: 1, Index: index}})
		}
		scriptedClient(t, func(s *api.NodeState) { index.Store(s.Index) }, func(attempt int64) (io.ReadWriteCloser, error) {
			if attempt == 1 {
				return leader(3, 100), nil
			}
			return leader(2, 90), nil
		})
		time.Sleep(10 * time.Second)
		if got := index.Load(); got != 100 {
			t.Errorf("the node has state %d, want 100", got)
		}
		time.Sleep(10 * time.Second)
		if got := index.Load(); got != 90 {
			t.Errorf("the node has state %d, want 90 of the only leader that there is", got)
		}
	})
}
