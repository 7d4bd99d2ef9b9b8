package httpapi

import (
	"net/http"

	"shoal/internal/access"
)

// Visitors has h answer requests as those of unknown clients on the network, at r.RemoteAddr: only a
// token gives them rights, however they have come here.
func Visitors(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := caller{way: overNetwork}
		c.From, c.Node = clientAddr(r), hostname()
		h.ServeHTTP(w, r.WithContext(withCaller(r.Context(), c)))
	})
}

// OnBehalf has h answer all requests as those of a caller, with the rights that they have at that moment.
func OnBehalf(h http.Handler, who access.Caller) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.ServeHTTP(w, r.WithContext(withCaller(r.Context(), caller{Caller: who, way: onSocket})))
	})
}
