package swarm

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/shoal-cluster/shoal/cluster/backup"
)

// contentOf is a mock cluster state that writes a fixed string as its content.
type contentOf string

func (c contentOf) WriteTo(w io.Writer) (int64, error) {
	n, err := io.WriteString(w, string(c))
	return int64(n), err
}

const backupText = "the state of a cluster"

func plainBackup(t *testing.T) []byte {
	t.Helper()
	var plain bytes.Buffer
	if err := backup.Write(&plain, backup.Header{ClusterID: "c1"}, contentOf(backupText)); err != nil {
		t.Fatal(err)
	}
	return plain.Bytes()
}

// readSealed decrypts a backup and returns its content.
func readSealed(file []byte, passphrase string) (got string, err error) {
	opened, err := unsealBackup(bytes.NewReader(file), passphrase)
	if err != nil {
		return "", err
	}
	err = backup.Read(opened, func(_ backup.Header, r io.Reader) error {
		raw, err := io.ReadAll(r)
		got = string(raw)
		return err
	})
	return got, err
}

func TestSealedBackup(t *testing.T) {
	if testing.Short() {
		t.Skip("derives three keys with the real scrypt work factor")
	}
	plain := plainBackup(t)
	if _, err := sealBackup(io.Discard, bytes.NewReader(plain[:len(plain)/2]), "right"); err == nil {
		t.Error("half of an answer was taken for a backup")
	}
	var file bytes.Buffer
	if h, err := sealBackup(&file, bytes.NewReader(plain), "right"); err != nil || h.ClusterID != "c1" {
		t.Fatalf("%+v, %v", h, err)
	}
	if got, err := readSealed(file.Bytes(), "right"); err != nil || got != backupText {
		t.Errorf("%q, %v", got, err)
	}
}

// TestUnsealBackup uses a file with the lowest scrypt work factor, because each attempt to open a file from
// sealBackup takes a second.
func TestUnsealBackup(t *testing.T) {
	recipient, err := age.NewScryptRecipient("right")
	if err != nil {
		t.Fatal(err)
	}
	recipient.SetWorkFactor(1)
	var file bytes.Buffer
	w, err := age.Encrypt(&file, recipient)
	if err != nil {
		t.Fatal(err)
	}
	_, err = w.Write(plainBackup(t))
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	if got, err := readSealed(file.Bytes(), "right"); err != nil || got != backupText {
		t.Errorf("%q, %v", got, err)
	}
	if _, err := unsealBackup(bytes.NewReader(file.Bytes()), "wrong", "right"); err != nil {
		t.Errorf("the second spelling was not tried: %v", err)
	}
	changed := bytes.Clone(file.Bytes())
	changed[len(changed)-20]++
	for name, c := range map[string]struct {
		file             []byte
		passphrase, want string
	}{
		"another passphrase": {file.Bytes(), "wrong", "wrong passphrase"},
		"cut short":          {file.Bytes()[:file.Len()-1], "right", "is truncated"},
		"changed":            {changed, "right", "was modified"},
		"another file":       {[]byte("#!/bin/sh\n"), "right", "not a backup"},
		"only the beginning": {file.Bytes()[:10], "right", "not a backup"},
	} {
		if _, err := readSealed(c.file, c.passphrase); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
}

func TestSuperseded(t *testing.T) {
	files := []string{"shoal-20260103T000000Z.backup", "shoal-20260101T000000Z.backup", "shoal-20260102T000000Z.backup", "shoal-first.backup", "shoal-20250101T000000Z", "notes"}
	if got := superseded(files, 2); !slices.Equal(got, []string{"shoal-20260101T000000Z.backup"}) {
		t.Errorf("%v", got)
	}
	if got := superseded(files, 3); len(got) > 0 {
		t.Errorf("%v", got)
	}
}
