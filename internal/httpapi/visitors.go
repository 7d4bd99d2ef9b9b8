package httpapi

import (
	"net/http"

	"github.com/shoal-cluster/shoal/cluster/access"
)

// AsNetworkClients wraps h so that every request is treated as coming from an unauthenticated network client at
// r.RemoteAddr. Only a token grants such a client permissions, no matter how the request reached this node.
func AsNetworkClients(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := caller{way: overNetwork}
		c.From, c.Node = clientAddr(r), hostname()
		h.ServeHTTP(w, r.WithContext(withCaller(r.Context(), c)))
	})
}

// OnBehalf wraps h so that every request is treated as coming from the given caller, with the permissions
// that the caller has at the time of the request.
func OnBehalf(h http.Handler, who access.Caller) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.ServeHTTP(w, r.WithContext(withCaller(r.Context(), caller{Caller: who, way: onSocket})))
	})
}
