package webapp

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

// ErrCrashed is returned by Run after CRASH_AFTER.
var ErrCrashed = errors.New("crashed, as CRASH_AFTER asked")

// Run serves until ctx is canceled, then finishes the requests in flight and returns nil. It calls ready with
// the address once the server is listening.
func (a *App) Run(ctx context.Context, ready func(addr net.Addr)) error {
	if !pause(ctx, a.cfg.StartDelay) {
		return nil
	}
	family := ""
	if a.cfg.IPv4Only {
		family = "4"
	}
	listener, err := net.Listen("tcp"+family, ":"+strconv.Itoa(a.cfg.Port))
	if err != nil {
		return fmt.Errorf("listen: %w", err)
	}
	defer listener.Close()
	udp, err := net.ListenPacket("udp"+family, ":"+strconv.Itoa(a.cfg.Port))
	if err != nil {
		return fmt.Errorf("listen: %w", err)
	}
	defer udp.Close()
	ready(listener.Addr())

	var open sync.WaitGroup
	server := &http.Server{Handler: a.Handler(), ReadHeaderTimeout: 10 * time.Second, ConnState: count(&open)}
	group, gctx := errgroup.WithContext(ctx)
	accepting := make(chan struct{})
	group.Go(func() error {
		defer close(accepting)
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) && !errors.Is(err, net.ErrClosed) {
			return fmt.Errorf("serve: %w", err)
		}
		return nil
	})
	group.Go(func() error { return a.EchoUDP(udp) })
	group.Go(func() error {
		if a.cfg.CrashAfter > 0 && pause(gctx, a.cfg.CrashAfter) {
			a.exit(1)
			return errors.Join(ErrCrashed, server.Close(), udp.Close())
		}
		<-gctx.Done()
		// gctx is already canceled, so ignore it and wait for the full delay.
		pause(context.WithoutCancel(gctx), a.cfg.StopDelay)
		// Server.Shutdown would close connections whose first request has not
		// arrived yet; these must be answered. There is no deadline: the task's
		// stop grace period limits how long connections may take.
		if err := listener.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
			return fmt.Errorf("drain: %w", err)
		}
		<-accepting
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			open.Wait()
		}()
		for closeIdle := time.NewTicker(10 * time.Millisecond); ; {
			server.SetKeepAlivesEnabled(false) // closes connections that are idle at this moment
			select {
			case <-closeIdle.C:
			case <-ended:
				closeIdle.Stop()
				return errors.Join(server.Close(), udp.Close())
			}
		}
	})
	return group.Wait()
}

// count tracks the open connections.
func count(open *sync.WaitGroup) func(net.Conn, http.ConnState) {
	return func(_ net.Conn, state http.ConnState) {
		switch state {
		case http.StateNew:
			open.Add(1)
		case http.StateClosed, http.StateHijacked:
			open.Done()
		}
	}
}

// CheckHealth is the image's health check. An error means unhealthy.
func CheckHealth(ctx context.Context, port int) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d/health", port), nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("health check: %s", resp.Status)
	}
	return nil
}
