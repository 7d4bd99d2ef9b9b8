package outside

import (
	"errors"
	"io/fs"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/task/volume/target"
)

func TestS3AsBackupTarget(t *testing.T) {
	s := start(t, NewS3)
	config := target.Config{URL: s.URL("db"), S3Endpoint: s.Endpoint(), S3AccessKey: "wrong", S3SecretKey: secret.New(S3SecretKey)}
	_, err := target.Open(t.Context(), config)
	wantError(t, err, "refuses the credentials")
	config.S3AccessKey = S3AccessKey
	backups, err := target.Open(t.Context(), config)
	must(t, err)
	defer backups.Close()

	s.SetLimit(8)
	must(t, backups.Put(t.Context(), "data/a", []byte("12345")))
	must(t, backups.Put(t.Context(), "data/a", []byte("abcde")))
	wantError(t, backups.Put(t.Context(), "data/b", []byte("1234")), "QuotaExceeded")
	if got := s.Objects("db/"); len(got) != 1 || got[0].Key != "db/data/a" || got[0].Size != 5 || got[0].Modified.IsZero() {
		t.Errorf("the bucket has %v", got)
	}
	if got, err := backups.List(t.Context(), "data"); err != nil || len(got) != 1 || got[0].Name != "a" {
		t.Errorf("the client lists %v (%v)", got, err)
	}

	must(t, s.Damage("db/data/a"))
	if got, err := backups.Get(t.Context(), "data/a", 1, 3); err != nil || string(got) != "b\x9cd" {
		t.Errorf("the middle of the damaged object is %q (%v)", got, err)
	}
	must(t, s.Delete("db/data/a"))
	if _, err := backups.Get(t.Context(), "data/a", 0, 5); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v for a deleted object", err)
	}
}
