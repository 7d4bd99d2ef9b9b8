package volumes

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// askedWithin is the longest time between a request and the commit that it causes.
const askedWithin = 90 * time.Second

// watchRequests returns the hook that notes when a user of any area gives up data.
func (a *area) watchRequests(r *play.Run) func(*world.Host, *http.Request) {
	return func(_ *world.Host, request *http.Request) {
		_, path, _ := strings.Cut(request.URL.Path, "/shoal/")
		words := strings.SplitN(path+"//", "/", 3)
		collection, name, verb := words[0], words[1], strings.Trim(words[2], "/")
		switch {
		case collection == "trash" && request.Method == http.MethodDelete:
			a.mu.Lock()
			defer a.mu.Unlock()
			for _, h := range r.Hosts() {
				a.forgive(recordsOn(h, name))
			}
		case collection != "volumes" || request.Method != http.MethodPost:
		case name == "failover":
			for _, volume := range peek[api.VolumeMove](request).Names {
				a.edit(volume, func(l *ledger) { l.failoverAskedAt = time.Now() })
			}
		case verb == "confirm", verb == "update" && peek[api.VolumeChange](request).Home != "":
			a.edit(name, func(l *ledger) { l.choiceAskedAt = time.Now() })
		}
	}
}

// peek decodes the body of a request, and leaves it for the daemon to read. It returns the zero value for an invalid body.
func peek[Body any](request *http.Request) (body Body) {
	data, err := io.ReadAll(request.Body)
	request.Body = io.NopCloser(bytes.NewReader(data))
	if err == nil {
		_ = json.Unmarshal(data, &body) // The daemon reports an invalid body.
	}
	return body
}
