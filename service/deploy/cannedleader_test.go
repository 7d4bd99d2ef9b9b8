package deploy

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/service/compose"
)

// cannedLeader maps the end of a request's path to the response. Any other path is not found.
type cannedLeader map[string]string

func (l cannedLeader) RoundTrip(r *http.Request) (*http.Response, error) {
	status, body := http.StatusNotFound, `{"message":"page not found"}`
	for suffix, answer := range l {
		if strings.HasSuffix(r.URL.Path, suffix) {
			status, body = http.StatusOK, answer
		}
	}
	header := http.Header{"Content-Type": {"application/json"}}
	return &http.Response{StatusCode: status, Header: header, Body: io.NopCloser(strings.NewReader(body)), Request: r}, nil
}

// submission returns a deployment of the project shop, which is empty if file is.
func (l cannedLeader) submission(t *testing.T, file string) *deployment {
	t.Helper()
	stack := &compose.Stack{Name: "shop", Semantics: compose.ComposeSemantics}
	if file != "" {
		in := compose.Input{Name: "shop", Semantics: compose.ComposeSemantics, Files: []string{"-"}, Stdin: strings.NewReader(file), Dir: t.TempDir()}
		project, err := compose.Load(t.Context(), in)
		if err != nil {
			t.Fatal(err)
		}
		if stack, err = project.Stack("shop"); err != nil {
			t.Fatal(err)
		}
	}
	d, err := Deployer{Cluster: client.New("http://shoal", l)}.newDeployment(stack, Options{})
	if err != nil {
		t.Fatal(err)
	}
	return d
}
