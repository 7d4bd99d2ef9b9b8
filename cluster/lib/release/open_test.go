package release_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/lib/release"
	"github.com/shoal-cluster/shoal/internal/test/releasetest"
)

var (
	amd64 = release.Platform{OS: "linux", Arch: "amd64"}
	arm64 = release.Platform{OS: "linux", Arch: "arm64"}
)

const (
	archiveName = "shoal-1.2.3-linux-amd64.tar.gz"
	debName     = "shoal_1.2.3_amd64.deb"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got the error %v, want one with %q", err, text)
	}
}

func TestOpen(t *testing.T) {
	key := releasetest.NewKey(t)
	dir := releasetest.Write(t, releasetest.Options{Version: "1.2.3", Platform: amd64, Key: key, Deb: true})
	server := httptest.NewServer(http.StripPrefix("/v1.2.3", http.FileServer(http.Dir(dir))))
	defer server.Close()
	url := server.URL + "/v1.2.3"
	for location, want := range map[string]string{
		dir:                     debName,
		"file://" + dir:         debName,
		dir + "/SHA256SUMS":     debName,
		dir + "/" + archiveName: archiveName,
		url:                     debName,
		url + "/":               debName,
		url + "/release.json":   debName,
		url + "/" + archiveName: archiveName,
	} {
		r, err := release.Open(t.Context(), location, key.Public)
		check(t, err)
		file, err := r.Find(amd64, release.RPM, release.Deb, release.Archive)
		check(t, err)
		if file.Name != want || r.Version != "1.2.3" || r.DataFormat != release.DataFormat {
			t.Errorf("%s: found %s in %+v, want %s", location, file.Name, r.Manifest, want)
		}
		_, err = r.Find(arm64, release.Archive)
		wantError(t, err, "no archive file for the architecture linux/arm64")

		packed, err := r.Fetch(t.Context(), file, t.TempDir())
		check(t, err)
		binary := filepath.Join(t.TempDir(), "shoal")
		check(t, release.ExtractBinary(packed, binary, amd64))
		wantError(t, release.ExtractBinary(packed, binary, arm64), "is for linux/amd64, not for linux/arm64")
		if content, _ := os.ReadFile(binary); !strings.HasSuffix(string(content), "1.2.3") {
			t.Errorf("%s: extracted %q", location, content)
		}
	}
}

func TestDamagedRelease(t *testing.T) {
	key := releasetest.NewKey(t)
	line := strings.Repeat("0", 64) + "  other\n"
	for _, test := range []struct {
		file    string
		content string // "" removes the file
		key     *release.PublicKey
		want    string
	}{
		{"unrelated", "x", releasetest.NewKey(t).Public, "signed with another key"},
		{release.SignatureFile, "", key.Public, "has no signature"},
		{release.ChecksumFile, line, key.Public, "signature of SHA256SUMS is invalid"},
		{release.ChecksumFile, line, nil, "does not list release.json"},
		{release.ChecksumFile, line + line, nil, `lists "other" twice`},
		{release.ChecksumFile, "<html>", nil, "SHA256SUMS, line 1"},
		{release.ChecksumFile, strings.Repeat(line, 1000), nil, "is larger than"},
		{release.ChecksumFile, "", nil, "beside its packages"},
		{release.ManifestFile, `{"Version":"1.2.3","DataFormat":9}`, key.Public, "release.json is corrupt"},
		{archiveName, "x", key.Public, archiveName + " is corrupt"},
		{archiveName, "", key.Public, "HTTP status 404"},
	} {
		dir, target := releasetest.Write(t, releasetest.Options{Version: "1.2.3", Platform: amd64, Key: key}), t.TempDir()
		check(t, os.RemoveAll(filepath.Join(dir, test.file)))
		if test.content != "" {
			check(t, os.WriteFile(filepath.Join(dir, test.file), []byte(test.content), 0o644))
		}
		server := httptest.NewServer(http.FileServer(http.Dir(dir)))
		r, err := release.Open(t.Context(), "http://ann:hidden@"+server.Listener.Addr().String()+"?token=hidden", test.key)
		if err == nil {
			_, err = r.Fetch(t.Context(), r.Files[0], target)
		}
		server.Close()
		wantError(t, err, test.want)
		if err != nil && strings.Contains(err.Error(), "hidden") {
			t.Errorf("the error has credentials: %v", err)
		}
		if left, _ := os.ReadDir(target); len(left) > 0 {
			t.Errorf("%s: files are left: %v", test.want, left)
		}
	}
}

func TestInvalidManifest(t *testing.T) {
	for want, manifest := range map[string]release.Manifest{
		`version "1.2.3+a/b"`: {Version: "1.2.3+a/b", DataFormat: 1},
		"data format 0":       {Version: "1.2.3"},
	} {
		dir := t.TempDir()
		check(t, release.WriteIndex(dir, manifest, nil))
		_, err := release.Open(t.Context(), dir, nil)
		wantError(t, err, want)
	}
}
