package httpapi

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"time"

	"go.uber.org/zap"

	"shoal/internal/connlimit"
)

const (
	// headerTime limits how long a client may take to send the request's header.
	headerTime = 10 * time.Second
	// maxNetworkHeader limits the header of a request over the network, which is read before the client's token is
	// known. The largest are those of builds, with the credentials of all registries.
	maxNetworkHeader = 256 << 10
	// stopTime is how long open requests may continue when the daemon stops. Those that
	// never end by themselves (logs, attach, events) are then interrupted.
	stopTime = time.Second
)

// Serve answers requests on l until ctx ends, and closes l.
func Serve(ctx context.Context, l net.Listener, h http.Handler, log *zap.Logger) error {
	return runServer(ctx, l, &http.Server{Handler: h}, log)
}

// The limits of a port whose clients never authenticate.
const (
	maxPublicConns        = 128
	maxPublicConnsPerAddr = 64
	maxPublicHeader       = 32 << 10
	publicWriteTime       = 2 * time.Minute
	publicIdleTime        = 5 * time.Minute
)

// ServePublic is like Serve, for a handler of short requests that needs no authentication, such as that of the metrics.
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

// runServer adds the settings that all servers share, and serves until ctx ends.
func runServer(ctx context.Context, l net.Listener, srv *http.Server, log *zap.Logger) error {
	// Requests may continue for stopTime after ctx ends.
	base, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	srv.ReadHeaderTimeout = headerTime
	srv.BaseContext = func(net.Listener) context.Context { return base }
	srv.ConnContext = identify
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
		_ = srv.Close() // remaining requests have used up their time
	}
	<-stopped
	return nil
}
