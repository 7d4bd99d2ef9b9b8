package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/hostnet"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/httpapi"
)

// apiPortRetry is the pause between attempts to open a port that is in use.
const apiPortRetry = 10 * time.Second

// apiPort serves the API on the port of api.APIPortLabel while this node is a manager.
type apiPort struct {
	fixedAddr string // fixedAddr is the value of --api-addr, which takes precedence.
	network   hostnet.Network
	handler   http.Handler
	guard     httpapi.ClientAuth
	log       *zap.Logger
	open      atomic.Uint32 // open is the port that is being served, or 0.
}

// addr returns the HOST:PORT at which the API is served over the network, or "".
func (p *apiPort) addr() string {
	if port := p.open.Load(); port != 0 {
		return fmt.Sprintf(":%d", port)
	}
	return p.fixedAddr
}

// follow opens and closes the port as the cluster's setting changes, until ctx is canceled.
func (p *apiPort) follow(ctx context.Context, state *store.Store) error {
	closePort := func() {}
	defer func() { closePort() }()
	return state.RunOnChange(ctx, func() time.Duration {
		port := uint32(state.View().Cluster().APIPort())
		if port == p.open.Load() || p.fixedAddr != "" {
			return 0
		}
		if port == 0 {
			closePort()
			return 0
		}
		// The old port stays open until the new port works.
		listener, err := hostnet.Or(p.network).Listen(ctx, "tcp", fmt.Sprintf(":%d", port))
		if err != nil {
			p.log.Warn("cannot open the API port", zap.Error(err))
			return apiPortRetry
		}
		closePort()
		closePort = p.serve(ctx, listener, port)
		return 0
	}, api.KindCluster)
}

// serve handles requests in the background until stop is called.
func (p *apiPort) serve(ctx context.Context, listener net.Listener, port uint32) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	p.open.Store(port)
	var serving sync.WaitGroup
	serving.Go(func() {
		defer p.open.Store(0)
		err := httpapi.ServeTLS(ctx, httpapi.WithTLS(listener, p.guard, p.log), p.handler, p.guard, p.log)
		if err != nil && !errors.Is(err, context.Canceled) {
			p.log.Warn("cannot serve the API port", zap.Error(err))
		}
	})
	return func() {
		cancel()
		serving.Wait()
	}
}
