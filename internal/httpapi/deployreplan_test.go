package httpapi

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/service/deploy"
)

// changingAfterDryRun returns a shop whose client's first submission waits until change has returned.
func (s shop) changingAfterDryRun(change func()) shop {
	var hasChanged atomic.Bool
	socket := s.socket + "3"
	s.serveAt(socket, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost && strings.HasSuffix(r.URL.Path, "/deployments") && !hasChanged.Swap(true) {
			change()
		}
		s.handler.ServeHTTP(w, r)
	}))
	s.deployer.Cluster = client.NewUnix(socket)
	return s
}

func TestDeploymentPlansAgainIfServicesComeOrGo(t *testing.T) {
	t.Parallel()
	const wanted = "services: {web: {image: 'app:2'}, worker: {image: 'app:2'}}"
	t.Run("an earlier deployment creates a service", func(t *testing.T) {
		s := newShop(t)
		earlier := deploy.Options{Number: s.deployer.Announce(t.Context(), "shop")}
		later := s.changingAfterDryRun(func() {
			if err := s.deploy(appVersion(1), earlier, nil); err != nil {
				t.Errorf("the earlier deployment: %v", err)
			}
		})
		s.must(later.deploy(wanted, deploy.Options{}, nil))
		s.wantImages("web=app:2 worker=app:2")
	})
	t.Run("a service is removed", func(t *testing.T) {
		s := newShop(t)
		s.must(s.deploy(appVersion(1), deploy.Options{}, nil))
		later := s.changingAfterDryRun(func() {
			if status, _, body := s.call(http.MethodDelete, "/services/shop_web", ""); status != http.StatusOK {
				t.Errorf("the removal: status %d: %s", status, body)
			}
		})
		s.must(later.deploy(wanted, deploy.Options{}, nil))
		s.wantImages("web=app:2 worker=app:2")
	})
}
