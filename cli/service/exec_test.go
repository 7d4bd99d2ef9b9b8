package service

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/build"
)

// TestExecEndsWhileItWaitsForTheNode checks that the exec command exits when it is interrupted before the
// node has responded.
func TestExecEndsWhileItWaitsForTheNode(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	daemon := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/exec") {
			_, _, _ = api.ReadFrame(r.Body)
			interrupt()
			_, _ = io.Copy(io.Discard, r.Body)
		}
	}))
	defer daemon.Close()
	c, err := client.NewClientWithOpts(client.WithHost("unix:///unused"), client.WithDialContext(func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("tcp", daemon.Listener.Addr().String())
	}))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	t.Setenv("HOME", t.TempDir()) // Use an empty home directory so that no saved logins are found.
	cli := command.New(ctx, build.Info{}, nil, io.Discard, io.Discard)
	cli.Client = c
	ended := make(chan error, 1)
	go func() { ended <- (&execution{CLI: cli}).run(ctx, "web") }()
	select {
	case err := <-ended:
		if err == nil || ctx.Err() == nil {
			t.Errorf("it ended with %v; interrupted: %v", err, ctx.Err())
		}
	case <-time.After(time.Minute):
		t.Error("it still waits")
	}
}
