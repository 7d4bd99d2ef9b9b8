package httpapi

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/lib/bulk"
	"github.com/shoal-cluster/shoal/cluster/lib/connlimit"
)

const (
	// headerTime limits how long a client may take to send the request's header.
	headerTime = 10 * time.Second
	// maxNetworkHeader limits the header size of a request over the network, because the header is read
	// before the client is authenticated. Build requests have the largest headers, because they include the
	// credentials for all registries.
	maxNetworkHeader = 256 << 10
	// stopTime is how long open requests may continue when the daemon stops. After that, requests that never
	// finish on their own (logs, attach, events) are interrupted.
	stopTime = time.Second
)

// Serve handles HTTP requests on l until ctx is canceled, and then closes l.
func Serve(ctx context.Context, l net.Listener, h http.Handler, log *zap.Logger) error {
	return runServer(ctx, l, &http.Server{Handler: h}, log)
}

// These limits apply to a port whose clients never authenticate.
const (
	maxPublicConns        = 128
	maxPublicConnsPerAddr = 64
	maxPublicHeader       = 32 << 10
	publicWriteTime       = 2 * time.Minute
	publicIdleTime        = 5 * time.Minute
)

// ServePublic is like Serve, but for a handler that serves short requests without authentication, such as the
// metrics handler.
func ServePublic(ctx context.Context, l net.Listener, h http.Handler, log *zap.Logger) error {
	srv := &http.Server{
		Handler:        h,
		MaxHeaderBytes: maxPublicHeader,
		ReadTimeout:    headerTime,
		WriteTimeout:   publicWriteTime,
		IdleTimeout:    publicIdleTime,
	}
	return runServer(ctx, connlimit.Listener(l, connlimit.NewFair(maxPublicConns, maxPublicConnsPerAddr)), srv, log)
}

// runServer applies the settings that all HTTP servers share, and serves until ctx is canceled.
func runServer(ctx context.Context, l net.Listener, srv *http.Server, log *zap.Logger) error {
	// Requests may continue for stopTime after ctx is canceled.
	base, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	srv.ReadHeaderTimeout = headerTime
	srv.BaseContext = func(net.Listener) context.Context { return base }
	srv.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		bulk.Widen(conn)
		return identify(ctx, conn)
	}
	srv.ErrorLog = zap.NewStdLog(log.Named("http"))
	stopped := make(chan error, 1)
	go func() { stopped <- srv.Serve(l) }()
	select {
	case err := <-stopped:
		return fmt.Errorf("serve the API on %s: %w", l.Addr(), err)
	case <-ctx.Done():
	}
	grace, done := context.WithTimeout(base, stopTime)
	defer done()
	if err := srv.Shutdown(grace); err != nil {
		cancel()
		_ = srv.Close() // The remaining requests have exceeded the grace period, so close their connections.
	}
	<-stopped
	return nil
}
