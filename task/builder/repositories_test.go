package builder

import (
	"context"
	"errors"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/buildcontext"
	"github.com/shoal-cluster/shoal/task/builder/dockerfile"
)

func TestRepositoryBecomesAnImage(t *testing.T) {
	r := newRig(t, nil)
	r.git.Dir = t.TempDir()
	outside := t.TempDir()
	r.git.List = buildcontext.ListAll
	r.git.Fetch = func(_ context.Context, f api.GitFetch) (string, error) {
		if !f.Guarded || f.URL != "https://a.example/x.git" || string(f.Credentials.Reveal()) != "me:token" {
			t.Errorf("fetch %+v", f)
		}
		return "abcdef", errors.Join(
			os.MkdirAll(filepath.Join(f.Dir, "docs"), 0o755),
			os.WriteFile(filepath.Join(f.Dir, "docs", "page"), []byte("text"), 0o644),
			os.Symlink(outside, filepath.Join(f.Dir, "link")),
		)
	}
	request := &api.BuildRequest{BuildSubject: api.BuildSubject{Stack: "shop"}}
	images := &repositoryImages{builder: r.Builder, request: request, progress: io.Discard}
	address := url.URL{Scheme: "https", User: url.UserPassword("me", "token"), Host: "a.example", Path: "/x.git"}
	for source, want := range map[dockerfile.Repository]string{
		{URL: address, Subdir: "docs", Checksum: "abc"}: "shoal.internal/shop/",
		{URL: address, Subdir: "link"}:                  `no directory "link"`,
		{URL: address, Subdir: "../files"}:              `no directory "files"`,
		{URL: address, Checksum: "123"}:                 "--checksum expects 123",
	} {
		got, err := images.store(t.Context(), source)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if left, err := os.ReadDir(r.git.Dir); err != nil || len(left) > 0 {
		t.Errorf("checkouts are left: %v, %v", left, err)
	}
}
