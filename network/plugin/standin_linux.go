package plugin

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/http/httputil"
	"os"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

// An engine retries each call to a missing driver for 15 seconds, and makes four calls for each network of a container
// that stops. So while no daemon runs, a process that outlives the daemon serves the driver's socket.

const (
	// daemonWait is how long a call that needs the daemon waits for it. An engine would retry for as long.
	daemonWait = 15 * time.Second
	// socketPoll is the interval between attempts to connect to a socket that is changing hands.
	socketPoll = 50 * time.Millisecond
)

var errNoDaemon = errors.New("the shoal daemon is not running")

// StandIn serves the driver's socket in place of a daemon until stop is called. It lets containers stop, and passes other
// calls to the next daemon. It does nothing without the spec file, which exists only on nodes of a cluster.
func StandIn(socket, spec string) (stop func()) {
	if _, err := os.Stat(spec); err != nil {
		return func() {}
	}
	ln, err := listen(socket)
	if err != nil {
		return func() {} // Another daemon serves the engine.
	}
	own, _ := os.Stat(socket)
	stopped := make(chan struct{})
	stop = sync.OnceFunc(func() {
		now, err := os.Stat(socket)
		ln.SetUnlinkOnClose(err == nil && os.SameFile(own, now))
		_ = ln.Close()
		close(stopped)
	})
	server := &http.Server{Handler: standInHandler(socket, stopped), ConnState: onEmptyConnection(stop)}
	server.SetKeepAlivesEnabled(false) // The engine's next call must reach whoever has the socket then.
	go func() { _ = server.Serve(ln) }()
	return stop
}

// onEmptyConnection returns a hook that calls do when a connection ends without a request. That is how a starting daemon
// checks whether the socket is free. A daemon with a new data directory has no other way to reach the stand-in.
func onEmptyConnection(do func()) func(net.Conn, http.ConnState) {
	var used sync.Map
	return func(c net.Conn, state http.ConnState) {
		switch state {
		case http.StateActive:
			used.Store(c, true)
		case http.StateClosed:
			if _, ok := used.LoadAndDelete(c); !ok {
				do()
			}
		}
	}
}

func standInHandler(socket string, stopped <-chan struct{}) http.Handler {
	mux := http.NewServeMux()
	// A starting engine must not wait; see writeSpec. It activates the driver again when it next needs it.
	mux.HandleFunc("/Plugin.Activate", func(w http.ResponseWriter, _ *http.Request) { answer(w, errNoDaemon) })
	// The next daemon drops the records of endpoints whose interfaces are gone, with their ports and IP addresses.
	for _, call := range []string{"/NetworkDriver.Leave", "/NetworkDriver.DeleteEndpoint"} {
		mux.HandleFunc(call, func(w http.ResponseWriter, r *http.Request) {
			var req endpointRequest
			err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBody)).Decode(&req)
			if err == nil {
				err = detach(req.EndpointID)
			}
			answer(w, err)
		})
	}
	for _, call := range []string{"/NetworkDriver.RevokeExternalConnectivity", "/NetworkDriver.EndpointOperInfo", "/IpamDriver.ReleaseAddress"} {
		mux.HandleFunc(call, func(w http.ResponseWriter, _ *http.Request) { answer(w, nil) })
	}
	mux.Handle("/", &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", Driver },
		Transport: &http.Transport{
			DisableKeepAlives: true,
			DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return dialNextDaemon(ctx, socket, stopped) },
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { answer(w, errNoDaemon) },
	})
	return mux
}

// dialNextDaemon connects to the socket once a daemon has taken it over.
func dialNextDaemon(ctx context.Context, socket string, stopped <-chan struct{}) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, daemonWait)
	defer cancel()
	select {
	case <-stopped:
	case <-ctx.Done():
	}
	for notify.Sleep(ctx, socketPoll) {
		if c, err := net.Dial("unix", socket); err == nil {
			return c, nil
		}
	}
	return nil, errNoDaemon
}

func answer(w http.ResponseWriter, err error) {
	w.Header().Set("Content-Type", contentType)
	body := map[string]string{}
	if err != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		body["Err"] = err.Error()
	}
	_ = json.NewEncoder(w).Encode(body) // An error means that the engine has closed the connection.
}
