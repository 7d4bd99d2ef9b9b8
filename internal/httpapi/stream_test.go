package httpapi

import (
	"bufio"
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/idp"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// serve starts an API server that treats every client as a local user of the machine, and returns the server's URL.
func serve(t *testing.T, h http.Handler) string {
	s := httptest.NewUnstartedServer(h)
	s.Config.ConnContext = func(ctx context.Context, _ net.Conn) context.Context { return withCaller(ctx, administrator()) }
	s.Start()
	t.Cleanup(s.Close)
	return s.URL
}

// follower starts a manager that is not the leader, and returns the URL of its API.
func (w *world) follower(t *testing.T) string {
	port := httptest.NewServer(Forwarded(w.handler))
	t.Cleanup(port.Close)
	n := newFakeNode(zap.NewNop())
	n.set(follower, nil)
	n.alone, n.leader = w.node.Control(), Proxy(http.DefaultTransport, port.URL)
	return serve(t, w.on(n, noEngine))
}

// endless makes the fake log streams stay open until they are canceled.
func endless(l *fakeLogs) {
	l.open = func(ctx context.Context, _ string, _ api.LogOptions) (io.ReadCloser, error) {
		r, w := io.Pipe()
		context.AfterFunc(ctx, func() { _ = w.CloseWithError(ctx.Err()) })
		return r, nil
	}
	l.access = func(ctx context.Context, _ string, o api.AccessOptions) (io.ReadCloser, error) {
		if !o.Follow {
			return io.NopCloser(strings.NewReader("")), nil
		}
		return l.open(ctx, "", api.LogOptions{})
	}
}

// opened is a streaming response that was opened by a test.
type opened struct {
	name  string
	ended chan struct{}
	text  string // the complete response body, available once the stream has ended
}

func (w *world) open(t *testing.T, name, token, method, address string, body io.Reader) *opened {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, address, body)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+token)
	res, err := http.DefaultClient.Do(r) // returns as soon as the response header has arrived
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	if res.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(res.Body)
		t.Fatalf("%s: %s %s", name, res.Status, text)
	}
	o := &opened{name: name, ended: make(chan struct{})}
	go func() {
		defer close(o.ended)
		defer res.Body.Close()
		if body != nil { // an exec stream, whose last frame is the result of the command
			_, text, _ := api.ReadFrame(res.Body)
			o.text = string(text)
			return
		}
		text, _ := io.ReadAll(res.Body)
		o.text = string(text)
	}()
	return o
}

// openAll opens every kind of stream for the service named shop.
func (w *world) openAll(t *testing.T, manager, address, token string) (all []*opened) {
	t.Helper()
	var task string
	for one := range w.node.store.View().Tasks.All() {
		if s, _ := w.node.store.View().Services.Get(one.ServiceID); s.Spec.Name == "shop" {
			task = one.ID
		}
	}
	for _, path := range []string{
		"/services/shop/logs?follow=1&stdout=1", "/tasks/" + task + "/logs?follow=1&stdout=1",
		"/shoal/tasks/" + task + "/output?follow=1&stdout=1", "/shoal/services/shop/access?follow=1", "/shoal/logs?name=shop&follow=1",
	} {
		all = append(all, w.open(t, manager+" "+path, token, "GET", address+path, nil))
	}
	body, input := io.Pipe()
	t.Cleanup(func() { _ = input.Close() })
	go func() {
		_ = api.WriteFrameJSON(input, api.FrameOptions, api.ExecOptions{Cmd: []string{"cat"}, Stdin: true})
	}()
	return append(all, w.open(t, manager+" exec", token, "POST", address+"/shoal/tasks/shop.1/exec", body))
}

// relabel sets a label on the service named shop.
func (w *world) relabel(t *testing.T, label, value string) {
	t.Helper()
	if err := w.node.store.Update(t.Context(), func(tx *store.Tx) error {
		s, _ := tx.Services.One(store.ByName, "shop")
		s = api.Clone(s)
		s.Spec.Labels = maps.Clone(s.Spec.Labels) // copy the labels, because concurrent readers still use the old map
		s.Spec.Labels[label] = value
		return tx.Put(s)
	}); err != nil {
		t.Fatal(err)
	}
}

// own returns the role named "own", which may read and exec into the services of the given stacks.
func own(stacks ...string) api.Role {
	return api.Role{Name: "own", Rules: []api.Rule{{Verbs: []string{"read", "exec"}, Kinds: []string{"service"}, Stacks: stacks}}}
}

// TestStreamsEndWithTheRightToTheirObject checks that any change that revokes a client's access to a service
// closes all of the client's streams for that service, on every manager, and tells the client why. The
// streams of other clients stay open.
func TestStreamsEndWithTheRightToTheirObject(t *testing.T) {
	provider := idp.Start(t)
	issuer := func(role string) access.Issuer {
		return access.Issuer{URL: provider.URL, ClientID: idp.ClientID, CA: provider.CA, Roles: []string{"group=devs:" + role}}
	}
	for name, c := range map[string]struct {
		login  bool
		change func(w *world) error
		want   string
	}{
		"the role loses the stack": {
			change: func(w *world) error { return clusterapi.SetRole(t.Context(), w.node.Control(), own("blog")) },
			want:   "token reader (role own) may not read service shop of stack shop",
		},
		"the role loses a verb": {
			change: func(w *world) error {
				r := own("shop")
				r.Rules[0].Verbs = []string{"update"}
				return clusterapi.SetRole(t.Context(), w.node.Control(), r)
			},
			want: "token reader (role own) may not ",
		},
		"the service moves": {
			change: func(w *world) error { w.relabel(t, api.StackLabel, "blog"); return nil },
			want:   "token reader (role own) may not read service shop any more: it has moved to another stack",
		},
		"the secret is replaced": {
			change: func(w *world) error {
				_, err := clusterapi.RotateToken(t.Context(), w.node.Control(), "reader", 0)
				return err
			},
			want: "the secret of token reader was replaced",
		},
		"the secret is replaced, and the old one is kept for a moment": {
			change: func(w *world) error {
				_, err := clusterapi.RotateToken(t.Context(), w.node.Control(), "reader", 100*time.Millisecond)
				return err
			},
			want: "the secret of token reader was replaced",
		},
		"logins get another role": {
			login:  true,
			change: func(w *world) error { return w.acceptLogins(issuer("own@blog")) },
			want:   "ann@example.com (role own in stack blog) may not read service shop of stack shop",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			endless(w.logs)
			w.relabel(t, "shoal.http", "shop.test")
			if err := clusterapi.SetRole(t.Context(), w.node.Control(), own("shop")); err != nil {
				t.Fatal(err)
			}
			token := w.token(api.TokenRequest{Name: "reader", Role: "own"})
			if c.login {
				if err := w.acceptLogins(issuer("own@shop")); err != nil {
					t.Fatal(err)
				}
				token = provider.Token(t, map[string]any{"groups": []string{"devs"}})
			}
			leader := serve(t, w.handler)
			all := append(w.openAll(t, "leader", leader, token), w.openAll(t, "follower", w.follower(t), token)...)
			other := w.open(t, "another reader", w.token(api.TokenRequest{Name: "other", Role: access.View}), "GET", leader+"/services/shop/logs?follow=1&stdout=1", nil)
			if err := c.change(w); err != nil {
				t.Fatal(err)
			}
			late, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			for _, o := range all {
				select {
				case <-o.ended:
				case <-late.Done():
					t.Errorf("%s goes on", o.name)
					continue
				}
				if !strings.Contains(o.text, "this stream was closed: ") || !strings.Contains(o.text, c.want) {
					// this endpoint is meant for other managers, so its connection is aborted without a message
					if !strings.Contains(o.name, "/output") {
						t.Errorf("%s ends with %q, want %q", o.name, o.text, c.want)
					}
				}
			}
			select {
			case <-other.ended:
				t.Errorf("another reader's log ended, too: %s", other.text)
			default:
			}
		})
	}
}

// TestRemovedServiceEndsItsLog checks that the log of a removed service ends normally and not with a
// permission error, even for a client that may read only one stack.
func TestRemovedServiceEndsItsLog(t *testing.T) {
	w := newWorld(t)
	token := w.token(api.TokenRequest{Name: "reader", Role: access.View, Stacks: []string{"shop"}})
	o := w.open(t, "log", token, "GET", serve(t, w.handler)+"/services/shop/logs?follow=1&stdout=1", nil)
	if status, body := w.call("", "DELETE", "/services/shop", ""); status != http.StatusOK {
		t.Fatalf("%d %s", status, body)
	}
	select {
	case <-o.ended:
	case <-time.After(10 * time.Second):
		t.Fatal("the log goes on")
	}
	if !strings.Contains(o.text, "hello from") || strings.Contains(o.text, "stream was closed") {
		t.Errorf("%q", o.text)
	}
}

// TestStreamsEndWithTheManager checks that streams are closed when the manager is demoted, because a worker
// cannot check the permissions of its clients.
func TestStreamsEndWithTheManager(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	token := w.token(api.TokenRequest{Name: "reader", Role: access.View})
	o := w.open(t, "events", token, "GET", serve(t, w.handler)+"/events", nil)
	w.node.set(NodeStatus{NodeID: "n", State: swarm.LocalNodeStateActive}, nil)
	select {
	case <-o.ended:
	case <-time.After(10 * time.Second):
		t.Fatal("the events go on")
	}
	if !strings.Contains(o.text, "this node is not a manager any more") {
		t.Errorf("%q", o.text)
	}
}

// TestEventsFollowTheRole checks that each event is sent only to clients that may see the event's object at
// the time of the event. A client that may no longer see any events is told why.
func TestEventsFollowTheRole(t *testing.T) {
	t.Parallel()
	say := make(chan string)
	e := newFakeEngine(t, "1.50", "1.24", func(w http.ResponseWriter, r *http.Request) {
		for _ = http.NewResponseController(w).Flush(); ; _ = http.NewResponseController(w).Flush() {
			select {
			case line := <-say:
				_, _ = io.WriteString(w, line)
			case <-r.Context().Done():
				return
			}
		}
	})
	w := newWorld(t)
	role := func(kinds []string, stacks ...string) {
		t.Helper()
		r := api.Role{Name: "own", Rules: []api.Rule{{Verbs: []string{"read"}, Kinds: []string{"swarm"}}, {Verbs: []string{"read"}, Kinds: kinds, Stacks: stacks}}}
		if err := clusterapi.SetRole(t.Context(), w.node.Control(), r); err != nil {
			t.Fatal(err)
		}
	}
	happen := func(name, stack string) {
		n := &api.Network{Meta: api.Meta{ID: name}}
		n.Spec.Labels = map[string]string{api.StackLabel: stack}
		w.hub.Observe(time.Now(), nil, n)
	}
	role([]string{"network", "engine"})
	token := w.token(api.TokenRequest{Name: "reader", Role: "own"})
	r, err := http.NewRequestWithContext(t.Context(), "GET", serve(t, w.on(w.node, e.host))+"/events", nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+token)
	res, err := http.DefaultClient.Do(r)
	if err != nil || res.StatusCode != http.StatusOK {
		t.Fatalf("%v %v", res, err)
	}
	defer res.Body.Close()
	lines := bufio.NewScanner(res.Body)
	expect := func(want string) {
		t.Helper()
		if !lines.Scan() || !strings.Contains(lines.Text(), want) {
			t.Fatalf("%q %v, want %s", lines.Text(), lines.Err(), want)
		}
	}
	happen("one", "shop")
	expect(`"one"`)
	say <- engineEvent("c1", time.Now())
	expect(`"c1"`)
	role([]string{"network"}, "blog")
	happen("two", "shop")
	say <- engineEvent("c2", time.Now())
	say <- engineEvent("c3", time.Now()) // once this send completes, the event for c2 has been read
	happen("three", "blog")
	expect(`"three"`)
	role([]string{"network"}, "shop")
	happen("four", "blog")
	happen("five", "shop")
	expect(`"five"`)
	if _, err := clusterapi.RotateToken(t.Context(), w.node.Control(), "reader", 0); err != nil {
		t.Fatal(err)
	}
	expect("this stream was closed: the secret of token reader was replaced")
	if lines.Scan() || lines.Err() == nil {
		t.Errorf("%q, %v: the end does not look like an error", lines.Text(), lines.Err())
	}
}

// TestAttachedConnectionsEnd checks that losing access also closes a hijacked connection that the API has
// passed through to the Docker engine.
func TestAttachedConnectionsEnd(t *testing.T) {
	t.Parallel()
	e := newFakeEngine(t, "1.50", "1.24", func(w http.ResponseWriter, _ *http.Request) {
		conn, buf, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		defer conn.Close()
		_, _ = io.WriteString(conn, "HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\nhello")
		_, _ = io.Copy(io.Discard, buf)
	})
	w := newWorld(t)
	token := w.token(api.TokenRequest{Name: "root", Role: access.Admin})
	conn, err := net.Dial("tcp", strings.TrimPrefix(serve(t, w.on(w.node, e.host)), "http://"))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(10 * time.Second)); err != nil {
		t.Fatal(err)
	}
	if _, err = io.WriteString(conn, "POST /containers/x/attach HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer "+token+"\r\nConnection: Upgrade\r\nUpgrade: tcp\r\nContent-Length: 0\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	from := bufio.NewReader(conn)
	if res, err := http.ReadResponse(from, nil); err != nil || res.StatusCode != http.StatusSwitchingProtocols {
		t.Fatalf("%v %v", res, err)
	}
	if err := clusterapi.RemoveToken(t.Context(), w.node.Control(), "root"); err != nil {
		t.Fatal(err)
	}
	if out, err := io.ReadAll(from); errors.Is(err, os.ErrDeadlineExceeded) || string(out) != "hello" {
		t.Errorf("%q, %v", out, err)
	}
}

// TestNoStreamWithoutACheck checks that a handler cannot stream a response unless it declares which
// permission its caller needs. A handler also cannot continue a stream after the caller has lost that
// permission.
func TestNoStreamWithoutACheck(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	rec := httptest.NewRecorder()
	held := &restrictedWriter{w: rec, ctx: ctx}
	ctl := http.NewResponseController(held)
	if _, _, err := ctl.Hijack(); ctl.Flush() == nil || err == nil {
		t.Error("it is a stream")
	}
	stream := streaming(held).(*streamWriter)
	if err := http.NewResponseController(stream).Flush(); err != nil || !rec.Flushed {
		t.Error(err)
	}
	for _, w := range []io.Writer{held, stream} {
		if _, err := io.WriteString(w, "a"); err != nil {
			t.Error(err)
		}
	}
	lost := &accessLost{errCannotCheck}
	cancel(lost)
	if _, err := io.WriteString(held, "b"); !errors.Is(err, lost) {
		t.Errorf("after the loss: %v", err)
	}
	if _, err := io.WriteString(stream, "c"); err != nil {
		t.Errorf("it cannot tell why it ends: %v", err)
	}
	stream.until = time.Now().Add(-time.Second)
	if _, err := io.WriteString(stream, "d"); !errors.Is(err, lost) {
		t.Errorf("long after the loss: %v", err)
	}
	if rec.Body.String() != "aac" {
		t.Errorf("%q", rec.Body)
	}
}
