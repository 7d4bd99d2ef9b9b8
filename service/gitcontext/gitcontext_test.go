package gitcontext

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/gitserver"
)

func hasOnlyVersion(t *testing.T, dir, want string) {
	t.Helper()
	entries, _ := os.ReadDir(dir)
	if got, err := os.ReadFile(filepath.Join(dir, "version")); string(got) != want || len(entries) != 1 {
		t.Errorf("got %q in %v: %v", got, entries, err)
	}
}

func TestLocal(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	repo := gitserver.New(t)
	repo.Commit("First", "version", "1")
	repo.Git("tag", "v1")
	repo.Commit("Second", "version", "2")
	r := Request{URL: "http://" + l.Addr().String() + repo.ServeHTTP(l), Ref: "v1"}
	if _, _, err := Local(t.Context(), r); !strings.Contains(fmt.Sprint(err), "GIT_AUTH_TOKEN") {
		t.Errorf("without a token: %v", err)
	}
	r.Token = secret.New(gitserver.Token)
	for _, r := range []Request{r, {URL: "file://" + repo.Dir, Ref: "v1"}} { // The second needs the git program.
		dir, remove, err := Local(t.Context(), r)
		if err != nil {
			t.Fatal(err)
		}
		hasOnlyVersion(t, dir, "1")
		remove()
		if _, err := os.Stat(filepath.Dir(dir)); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the files are not removed: %v", err)
		}
	}
}

func TestThroughSocket(t *testing.T) {
	socket := filepath.Join(t.TempDir(), Socket)
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	serving.Go(func() {
		Serve(t.Context(), l, func(_ context.Context, r Request) (string, error) {
			if r.Token.IsZero() {
				return "", errors.New("refused")
			}
			return r.URL + r.Ref + r.Token.Reveal(), nil
		})
	})
	if _, _, err := Through(socket)(t.Context(), Request{URL: "a"}); fmt.Sprint(err) != "refused" {
		t.Errorf("got %v", err)
	}
	if dir, _, err := Through(socket)(t.Context(), Request{URL: "a", Ref: "b", Token: secret.New("c")}); dir != "abc" {
		t.Errorf("got %q: %v", dir, err)
	}
}
