package gitapi_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/git"
	"github.com/shoal-cluster/shoal/service/gitcontext"
	"github.com/shoal-cluster/shoal/service/stacks/gitapi"
)

// contextSocket stands for the socket of a deployment's sandbox, and records what the leader fetches for it.
type contextSocket struct {
	*world
	conns   chan net.Conn
	closed  chan struct{}
	once    sync.Once
	fetched []string
}

func (s *contextSocket) Addr() net.Addr { return &net.UnixAddr{} }

func (s *contextSocket) Close() error {
	s.once.Do(func() { close(s.closed) })
	return nil
}

func (s *contextSocket) Accept() (net.Conn, error) {
	select {
	case conn := <-s.conns:
		return conn, nil
	case <-s.closed:
		return nil, net.ErrClosed
	}
}

func (s *contextSocket) Fetch(ctx context.Context, f api.GitFetch) (api.GitCommit, error) {
	if strings.HasPrefix(filepath.Base(f.Dir), "context-") {
		s.fetched = append(s.fetched, fmt.Sprintf("%s %q %v", f.URL, f.Credentials.Reveal(), f.Guarded))
	}
	if path.Base(f.URL) == "large" {
		if err := writeSparseFile(f.Dir, 1500<<20); err != nil {
			return api.GitCommit{}, err
		}
	}
	return s.world.Fetch(ctx, f)
}

func writeSparseFile(dir string, size int64) error {
	name := filepath.Join(dir, "file")
	return errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(name, nil, 0o644), os.Truncate(name, size))
}

func (s *contextSocket) ask(r gitcontext.Request) (answer struct{ Dir, Error string }) {
	client, server := net.Pipe()
	defer client.Close()
	s.conns <- server
	request, _ := json.Marshal(r)
	_, _ = client.Write(request)
	if err := json.NewDecoder(client).Decode(&answer); err != nil {
		answer.Error = err.Error()
	}
	return answer
}

func TestBuildContextsOfACommit(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.depose()
		s := &contextSocket{world: w, conns: make(chan net.Conn), closed: make(chan struct{})}
		w.Repositories = s
		l := gitapi.Leader{Control: w.Control, Dir: t.TempDir(), Every: gitapi.Every}
		l.SetStatus = func(context.Context, string, string, bool, git.Status) error { return nil }
		l.Listen = func(string, string) (net.Listener, error) { return s, nil }
		var dirs []string
		l.Deploy = func(context.Context, string, api.GitJob, access.Caller, io.Writer) api.GitResult {
			for _, r := range []gitcontext.Request{
				{URL: "https://git.example.com/theme"},
				{URL: "http://git.example.com/theme"},
				{URL: "https://other.example.com/theme"},
				{URL: "https://other.example.com/theme", Token: secret.New("own")},
				{URL: "/srv/repository"},
			} {
				dirs = append(dirs, s.ask(r).Dir)
			}
			for _, fits := range []bool{true, true, false, false} {
				if got := s.ask(gitcontext.Request{URL: "https://other.example.com/large"}); strings.Contains(got.Error, "4 GiB") == fits {
					t.Errorf("a large repository: got %+v, want fits=%v", got, fits)
				}
			}
			return api.GitResult{}
		}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = l.Run(ctx) })
		w.follow(w.LimitedTo("shop"))
		time.Sleep(time.Minute)
		cancel()
		running.Wait()
		want := []string{
			`https://git.example.com/theme "t0ken\n" true`, `http://git.example.com/theme "" true`,
			`https://other.example.com/theme "" true`, `https://other.example.com/theme "own" true`,
		}
		want = append(want, slices.Repeat([]string{`https://other.example.com/large "" true`}, 3)...)
		if !slices.Equal(s.fetched, want) || !slices.Equal(dirs, []string{"/context-1", "/context-2", "/context-3", "/context-4", ""}) {
			t.Errorf("the leader has fetched %q into %q", s.fetched, dirs)
		}
	})
}
