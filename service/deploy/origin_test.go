package deploy

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestRepositoryName(t *testing.T) {
	for _, url := range []string{
		"https://example.com/team/shop", "https://example.com:8443/team/shop.git/", "git@example.com:team/shop.git",
		"ssh://git@example.com:2222/team/shop.git", "https://ci:t0ken@example.com/team/shop.git", "https://ci:p@ss/w#rd@example.com/team/shop",
		"https://example.com/team/shop.git?access_token=t0ken",
	} {
		if got := repositoryName(url); got != "example.com/team/shop" {
			t.Errorf("%s: got %q", url, got)
		}
	}
}

func TestSameProject(t *testing.T) {
	root := t.TempDir()
	for name, text := range map[string]string{
		"ann/.git/config":                "[remote \"fork\"]\n\turl = /fork\n[remote \"origin\"]\n\turl = git@example.com:team/shop.git\n",
		"ann/.git/worktrees/w/commondir": "../..\n",
		"worktree/.git":                  "gitdir: ../ann/.git/worktrees/w\n",
		"ci/.git/config":                 "[core]\r\n\turl = x\r\n[remote \"up\"]\r\n\turl = https://ci:t0ken@example.com/Team/shop\r\n",
		"blog/.git/config":               "[remote \"origin\"]\n\turl = https://example.com/team/blog\n",
		"local/.git/config":              "[core]\n",
		"local2/.git/config":             "[core]\n",
	} {
		path := filepath.Join(root, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		a, b string
		same bool
	}{
		{"ann/backend", "ci/backend", true},
		{"ann/backend", "worktree/backend", true},
		{"local/backend", "local/backend", true},
		{"ann/backend", "ann/old/backend", false},
		{"ann/backend", "blog/backend", false},
		{"ann/backend", "local/backend", false},
		{"local/backend", "local2/backend", false},
	} {
		a, b := OriginOf(filepath.Join(root, c.a)), OriginOf(filepath.Join(root, c.b))
		if SameProject(a, b) != c.same {
			t.Errorf("%+v and %+v: the same project should be %t", a, b, c.same)
		}
	}
	shop, blog := OriginOf(filepath.Join(root, "ann")), OriginOf(filepath.Join(root, "blog"))
	blog.Dir = shop.Dir
	if SameProject(shop, blog) {
		t.Error("two repositories that a CI runner checks out at the same path are different projects")
	}
}

func TestMayHaveMoved(t *testing.T) {
	here := api.Origin{Host: "runner", Dir: t.TempDir(), Repository: "example.com/shop"}
	gone := here.Dir + "-gone"
	for recorded, want := range map[api.Origin]bool{
		{Host: "runner", Dir: gone}:                                 true,
		{Host: "other", Dir: here.Dir}:                              true,
		{Host: "runner", Dir: here.Dir}:                             false,
		{Host: "runner", Dir: t.TempDir()}:                          false,
		{Host: "runner", Dir: gone, Repository: "example.com/blog"}: false,
	} {
		if got := MayHaveMoved(recorded, here); got != want {
			t.Errorf("%+v: got %v", recorded, got)
		}
	}
}
