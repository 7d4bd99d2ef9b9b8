package world

import (
	"net/http"
	"sync"
)

// observedResponse runs the Response hooks when a handler begins its response.
type observedResponse struct {
	http.ResponseWriter
	host    *Host
	request *http.Request
	begun   sync.Once
}

// WriteHeader implements http.ResponseWriter.
func (o *observedResponse) WriteHeader(status int) {
	if status >= http.StatusOK {
		o.begin(status)
	}
	o.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (o *observedResponse) Write(data []byte) (int, error) {
	o.begin(http.StatusOK)
	return o.ResponseWriter.Write(data)
}

// Unwrap lets http.ResponseController flush and take over the connection.
func (o *observedResponse) Unwrap() http.ResponseWriter { return o.ResponseWriter }

func (o *observedResponse) begin(status int) {
	o.begun.Do(func() {
		for _, hook := range o.host.world.Hooks.Response {
			hook(o.host, o.request, status)
		}
	})
}
