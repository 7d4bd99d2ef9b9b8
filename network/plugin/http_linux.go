package plugin

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"time"

	"go.uber.org/zap"
)

// maxBody is the maximum size of a request body, which is far more than an engine ever sends.
const maxBody = 1 << 20

const contentType = "application/vnd.docker.plugins.v1.2+json"

// handler serves Docker's plugin protocol. Each call is a POST request with one JSON object, and the response
// is another JSON object.
func (p *Plugin) handler() http.Handler {
	mux := http.NewServeMux()
	handle(p, mux, "Plugin.Activate", func(struct{}) (any, error) {
		return map[string]any{"Implements": []string{"NetworkDriver", "IpamDriver"}}, nil
	})

	handle(p, mux, "IpamDriver.GetCapabilities", func(struct{}) (any, error) {
		return map[string]bool{"RequiresMACAddress": true, "RequiresRequestReplay": false}, nil
	})
	handle(p, mux, "IpamDriver.GetDefaultAddressSpaces", func(struct{}) (any, error) {
		return map[string]string{"LocalDefaultAddressSpace": Driver, "GlobalDefaultAddressSpace": Driver}, nil
	})
	handle(p, mux, "IpamDriver.RequestPool", p.requestPool)
	handle(p, mux, "IpamDriver.ReleasePool", nothing)
	handle(p, mux, "IpamDriver.RequestAddress", p.requestAddress)
	handle(p, mux, "IpamDriver.ReleaseAddress", p.releaseAddress)

	handle(p, mux, "NetworkDriver.GetCapabilities", func(struct{}) (any, error) {
		return map[string]any{"Scope": "local", "ConnectivityScope": "local"}, nil
	})
	handle(p, mux, "NetworkDriver.CreateNetwork", p.createNetwork)
	handle(p, mux, "NetworkDriver.DeleteNetwork", p.deleteNetwork)
	handle(p, mux, "NetworkDriver.CreateEndpoint", p.createEndpoint)
	handle(p, mux, "NetworkDriver.EndpointOperInfo", func(struct{}) (any, error) {
		return map[string]any{"Value": map[string]string{}}, nil
	})
	handle(p, mux, "NetworkDriver.DeleteEndpoint", p.deleteEndpoint)
	handle(p, mux, "NetworkDriver.Join", p.join)
	handle(p, mux, "NetworkDriver.Leave", p.leave)
	handle(p, mux, "NetworkDriver.ProgramExternalConnectivity", p.publish)
	handle(p, mux, "NetworkDriver.RevokeExternalConnectivity", p.withdraw)
	for _, call := range []string{"DiscoverNew", "DiscoverDelete"} {
		handle(p, mux, "NetworkDriver."+call, nothing)
	}
	return mux
}

// nothing handles plugin calls that require no action.
func nothing(struct{}) (any, error) { return struct{}{}, nil }

func handle[Req any](p *Plugin, mux *http.ServeMux, call string, f func(Req) (any, error)) {
	mux.HandleFunc("/"+call, func(w http.ResponseWriter, r *http.Request) {
		start := time.Now()
		var req Req
		err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBody)).Decode(&req)
		if errors.Is(err, io.EOF) {
			err = nil // Engines send no body for calls without parameters.
		}
		var resp any
		if err == nil {
			resp, err = f(req)
		}
		if err != nil {
			p.log.Warn("cannot answer the engine's request", zap.String("call", call), zap.Error(err))
			// The network driver protocol and the IPAM protocol use different names for the error field.
			resp = map[string]string{"Err": err.Error(), "Error": err.Error()}
		}
		w.Header().Set("Content-Type", contentType)
		if err := json.NewEncoder(w).Encode(resp); err != nil {
			p.log.Debug("engine closed the connection", zap.String("call", call), zap.Error(err))
		}
		p.log.Debug("engine's call", zap.String("call", call), zap.Duration("took", time.Since(start)))
	})
}
