package volume

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func digestOf(path string) string { return PathDisks{}.facts(path, "").Digest }

func directoryWith(t *testing.T, name, content string) string {
	dir := t.TempDir()
	must(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755))
	must(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644))
	return dir
}

func TestContentDigest(t *testing.T) {
	config := directoryWith(t, "sub/a", "1")
	for name, tt := range map[string]struct {
		a, b string
		same bool
	}{
		"a copy":            {config, directoryWith(t, "sub/a", "1"), true},
		"other bytes":       {config, directoryWith(t, "sub/a", "2"), false},
		"another name":      {config, directoryWith(t, "sub/b", "1"), false},
		"empty and missing": {t.TempDir(), config + "/missing", true},
		"an empty file":     {t.TempDir(), directoryWith(t, "a", "") + "/a", false},
	} {
		if a, b := digestOf(tt.a), digestOf(tt.b); a == "" || (a == b) != tt.same {
			t.Errorf("%s: the digests are %q and %q", name, a, b)
		}
	}
	must(t, os.Truncate(config+"/sub/a", maxDigestBytes+1))
	if digestOf(config) != "" {
		t.Error("a large path has a digest")
	}
}

func TestWatchPathEndsAtTheFirstChange(t *testing.T) {
	agent, _ := newAgent(t)
	dir := directoryWith(t, "sub/a", "1")
	digest := digestOf(dir)
	watchFor := func(timeout time.Duration) error {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		return agent.watchPath(ctx, dir, digest)
	}
	if watchFor(2*contentPause) == nil {
		t.Fatal("an unchanged path is reported")
	}
	time.AfterFunc(2*contentPause, func() { _ = os.WriteFile(dir+"/sub/a", []byte("2"), 0o644) })
	began := time.Now()
	if err := watchFor(contentRecheckEvery / 2); err != nil || time.Since(began) >= contentRecheckEvery/2 {
		t.Fatalf("the kernel has not reported the write: %v", err)
	}
}
