package target_test

import (
	"bytes"
	"crypto/rand"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/backupservers"
	"github.com/shoal-cluster/shoal/task/volume/target"
)

const loopback = "127.0.0.1:0"

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func open(t *testing.T, c target.Config) *target.Target {
	t.Helper()
	s, err := target.Open(t.Context(), c)
	check(t, err)
	t.Cleanup(func() { s.Close() })
	return s
}

func refused(t *testing.T, c target.Config, want string) error {
	t.Helper()
	_, err := target.Open(t.Context(), c)
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("want %q: %v", want, err)
	}
	return err
}

func random(size int) []byte {
	data := make([]byte, size)
	rand.Read(data)
	return data
}

func eachKind(t *testing.T, test func(*testing.T, *target.Target)) {
	t.Parallel()
	t.Run("directory", func(t *testing.T) { test(t, open(t, target.Config{URL: t.TempDir()})) })
	t.Run("ssh", func(t *testing.T) { test(t, open(t, backupservers.SSH(t, loopback).Config)) })
	t.Run("s3", func(t *testing.T) { test(t, open(t, backupservers.S3(t, loopback))) })
}

func TestObjects(t *testing.T) {
	eachKind(t, func(t *testing.T, s *target.Target) {
		const folder, name = "a b+ü=", "a b+ü=/x&y"
		ctx, data := t.Context(), random(3<<20)
		var g errgroup.Group
		for _, name := range []string{name, folder + "/sub/1", folder + "/sub/2", folder + "2/other"} {
			g.Go(func() error { return s.Put(ctx, name, []byte("old")) })
		}
		check(t, errors.Join(g.Wait(), s.Put(ctx, name, data), s.Put(ctx, folder+"/empty", nil)))

		for _, r := range [][2]int{{0, 4 << 20}, {5, 1}, {1 << 20, 1 << 20}, {len(data) - 2, 9}, {len(data), 1}, {4 << 20, 1}} {
			got, err := s.Get(ctx, name, int64(r[0]), int64(r[1]))
			if err != nil || !bytes.Equal(got, data[min(r[0], len(data)):min(r[0]+r[1], len(data))]) {
				t.Errorf("range %v: %d bytes, %v", r, len(got), err)
			}
		}
		objects, err := s.List(ctx, folder)
		check(t, err)
		var got []string
		for _, o := range objects {
			got = append(got, fmt.Sprint(o.Name, " ", o.Size, " ", time.Since(o.Modified).Abs() < time.Hour))
		}
		if slices.Sort(got); !slices.Equal(got, []string{"empty 0 true", "sub/ 0 false", "x&y 3145728 true"}) {
			t.Errorf("list: %q", got)
		}

		check(t, errors.Join(s.Delete(ctx, name), s.Delete(ctx, name), s.Delete(ctx, "no/such")))
		if _, err := s.Get(ctx, name, 0, 1); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("removed object: %v", err)
		}
		if objects, err := s.List(ctx, "no/such"); err != nil || len(objects) > 0 {
			t.Errorf("missing folder: %v, %v", objects, err)
		}
		if err := s.Put(ctx, "../outside", nil); err == nil {
			t.Error("wrote outside of the target")
		}
	})
}

func TestLimit(t *testing.T) {
	eachKind(t, func(t *testing.T, s *target.Target) {
		ctx, start := target.WithLimit(t.Context(), 1<<20), time.Now()
		check(t, s.Put(ctx, "a", random(200<<10)))
		_, err := s.Get(ctx, "a", 0, 1<<20)
		// The rate limiter allows an initial burst of 100 ms worth of data.
		if took := time.Since(start); err != nil || took < 280*time.Millisecond {
			t.Errorf("400 KiB at 1 MiB/s took %s: %v", took, err)
		}
	})
}

func TestDirectory(t *testing.T) {
	dir, outside := t.TempDir(), t.TempDir()
	refused(t, target.Config{URL: dir + "/missing"}, "create or mount it")
	check(t, os.Symlink(outside, filepath.Join(dir, "link")))
	if err := open(t, target.Config{URL: dir}).Put(t.Context(), "link/a", nil); err == nil {
		t.Error("followed a link out of the target")
	}
}

func TestSSHLogin(t *testing.T) {
	t.Parallel()
	server, other := backupservers.SSH(t, loopback), backupservers.SSH(t, loopback)
	c := server.Config
	if got := open(t, c).HostKey(); got != server.HostKeys[0] {
		t.Errorf("first host key: %s", got)
	}
	c.SSHHostKey = server.HostKeys[1] // This SSH host key is valid, but not of the preferred key type.
	open(t, c)
	c.SSHHostKey = other.HostKeys[0]
	if err := refused(t, c, "SHA256:"); !errors.Is(err, target.ErrHostKey) {
		t.Errorf("another host key: %v", err)
	}
	refused(t, target.Config{URL: c.URL, SSHKey: other.Config.SSHKey}, "add it to the authorized_keys")
	refused(t, target.Config{URL: c.URL + "/missing", SSHKey: c.SSHKey}, "create or mount it")
}

func TestS3Login(t *testing.T) {
	t.Parallel()
	good := backupservers.S3(t, loopback)
	c := good
	c.S3SecretKey = secret.New("wrong")
	refused(t, c, "check the access key and the secret key")
	c = good
	c.URL = "s3://missing"
	refused(t, c, "the bucket does not exist")

	plain, err := url.Parse(good.S3Endpoint)
	check(t, err)
	front := httptest.NewTLSServer(httputil.NewSingleHostReverseProxy(plain))
	defer front.Close()
	c = good
	c.S3Endpoint = front.URL
	refused(t, c, "give its CA")
	c.CA = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: front.Certificate().Raw})
	open(t, c)
}

func TestS3ListsSeveralPages(t *testing.T) {
	t.Parallel()
	const count = 1010
	s := open(t, backupservers.S3(t, loopback))
	for i := range count {
		check(t, s.Put(t.Context(), fmt.Sprint("many/", i), nil))
	}
	if objects, err := s.List(t.Context(), "many"); err != nil || len(objects) != count {
		t.Errorf("%d objects, %v", len(objects), err)
	}
}
