package docker

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/build"
	"github.com/docker/docker/client"
)

func TestBuildOutputWithoutDeprecatedFields(t *testing.T) {
	engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintln(w, `{"status":"Downloading","progressDetail":{"current":5}} {"status":"Pulled"} {"errorDetail":{"message":"exit code: 7"}}`)
	}))
	defer engine.Close()
	c, err := client.NewClientWithOpts(client.WithHost("tcp://" + engine.Listener.Addr().String()))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var progress strings.Builder
	_, err = runBuild(t.Context(), c, nil, build.ImageBuildOptions{Tags: []string{"app"}}, &progress)
	if fmt.Sprint(err) != "exit code: 7" || errdefs.IsUnavailable(err) || progress.String() != "Pulled\n" {
		t.Errorf("got %v after %q", err, &progress)
	}
}
