package httpapi

import (
	"bytes"
	"io"
	"net/http"
	"strings"
	"testing"

	"shoal/cluster/api"
	"shoal/cluster/client"
	"shoal/service/compose"
	"shoal/service/deploy"
)

// olderReleases renames what a leader of release 0.3.0 does not know in the reports of a deployment. The real
// handlers then refuse these reports in the same way as that leader.
type olderReleases struct{ next http.RoundTripper }

func (o olderReleases) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method != http.MethodPost || !strings.HasSuffix(r.URL.Path, "/releases") {
		return o.next.RoundTrip(r)
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	body = bytes.ReplaceAll(body, []byte(`"Origin"`), []byte(`"Unknown"`))
	body = bytes.ReplaceAll(body, []byte(api.ReleasePreparing), []byte("unknown"))
	r = r.Clone(r.Context())
	r.Body, r.GetBody, r.ContentLength = io.NopCloser(bytes.NewReader(body)), nil, int64(len(body))
	return o.next.RoundTrip(r)
}

func TestOlderLeaderRecordsReleaseWithoutOrigin(t *testing.T) {
	s := newShop(t)
	project, err := compose.Load(t.Context(), compose.Input{Name: "shop", Files: []string{"-"}, Stdin: strings.NewReader(appVersion(1)), Dir: t.TempDir()})
	s.must(err)
	stack, err := project.Stack("shop")
	s.must(err)
	stack.Origin = api.Origin{Host: "laptop", Dir: "/src/shop"}

	deployer := deploy.Deployer{Cluster: client.New("http://shoal", olderReleases{s.deployer.Cluster})}
	deployer.OnEvent = once[deploy.Writing](func() {
		if releases := s.history(); len(releases) != 1 || releases[0].Result != api.ReleaseDeploying {
			t.Errorf("history during the deployment: %+v", releases)
		}
	})
	s.must(deployer.Deploy(t.Context(), stack, deploy.Options{ResolveImage: deploy.ResolveNever, Detach: true}))
	if releases := s.history(); len(releases) != 1 || releases[0].Result != api.ReleaseConverging {
		t.Errorf("history: %+v", releases)
	}
	s.wantImages("web=app:1")
}
